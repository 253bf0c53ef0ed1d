"""Authorization of every API, for an anonymous client, a wrong user, the right user and a super user, on each kind of
listener. Apache Kafka and our node have the same security properties."""
