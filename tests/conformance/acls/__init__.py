"""Who may do what, beside Apache Kafka with its StandardAuthorizer.

Nobody has to prove who they are here: the users are the addresses from which they come, 127.0.0.1 the administrator's.
"""
