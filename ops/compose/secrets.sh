#!/bin/sh
# Writes the certificates, passwords and settings of docker-compose.secure.yml, with the code of `barnabas init`.
#
#   sh secrets.sh DIRECTORY USER...
#
# DIRECTORY/clients gets the settings for the host, with the addresses in HOST_SERVERS and HOST_REGISTRY. The folder
# CONTAINER_CLIENTS gets those for other containers, and the folder AUTHORITY the key of the CA.
barnabas secrets-for-compose "$@"
status=$?
if [ $status = 2 ]; then # An unknown command.
    echo "secrets.sh: the image is older than the Compose file: run \`docker compose up\` with --build" >&2
fi
exit $status
