-- Records of a day that no router got, and that an operator has written off: the books count them as lost, not as a gap.
CREATE TABLE written_off (system TEXT NOT NULL, bookdate TEXT NOT NULL, records BIGINT NOT NULL, PRIMARY KEY (system, bookdate));
