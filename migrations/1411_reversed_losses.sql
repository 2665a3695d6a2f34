-- Reversing an offline sale voids the county's loss on it. Format 1 left the loss open. A loss in a statement is not changed.
UPDATE aid_sale SET clearing_no = 'VOID' WHERE loss > 0 AND clearing_no = ''
    AND EXISTS (SELECT 1 FROM settlement l WHERE l.settle_no = aid_sale.settle_no AND l.clearing_no = '' AND l.status = 'REVERSED');
