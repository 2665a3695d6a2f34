# An evaluation hub with its own database and broker.
postgresql: {enabled: true}
rabbitmq: {enabled: true}
