# The user of docker-compose.secure.yml, and its permissions. The nodes apply this file when they start: docs/apply.md.
users:
  app: {password-file: /etc/kafka/secrets/app.password, mechanisms: [SCRAM-SHA-512]}
acls:
  - allow: User:app all topic app* group app* transactional-id app*
