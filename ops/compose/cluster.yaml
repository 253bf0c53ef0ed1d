# The users of docker-compose.secure.yml, and their permissions. The nodes apply this file when they start: docs/develop/apply.md.
users:
  app: {password-file: /etc/kafka/secrets/app.password, mechanisms: [SCRAM-SHA-512]}
  barnabas-registry: {password-file: /etc/kafka/secrets/barnabas-registry.password, mechanisms: [SCRAM-SHA-512]}
acls:
  - allow: User:app all topic app* group app* transactional-id app*
  # With `read,write`, app can also register, change and delete the schemas of all subjects.
  - allow: User:app read topic _schemas
  - allow: User:barnabas-registry read,write,create,describe-configs topic _schemas
  - allow: User:barnabas-registry read group schema-registry
