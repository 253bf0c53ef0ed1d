"""Apache Kafka Connect, with the variables of confluentinc/cp-kafka-connect."""

import os
from pathlib import Path

if __name__ == "__main__":
    own = {name.removeprefix("CONNECT_"): value for name, value in os.environ.items() if name.startswith("CONNECT_")}
    settings = {name.lower().replace("_", "."): value for name, value in own.items()}
    settings.pop("plugin.path", None)
    settings["plugin.discovery"] = "service_load"  # A scan of all classes takes half a minute.
    Path("/connect.properties").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    main = "org.apache.kafka.connect.cli.ConnectDistributed"
    os.execvp("java", ["java", "-cp", "/opt/libs/*", main, "/connect.properties"])
