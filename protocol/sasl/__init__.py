"""The messages of the SASL mechanisms PLAIN, SCRAM and OAUTHBEARER, for clients and servers.

Each mechanism has one independent module; `plain.py` is the simplest to start with.
"""
