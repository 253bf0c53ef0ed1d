"""The context of one request, for views and forms."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import ExitStack
from functools import cached_property

from starlette.requests import Request

from admin.diagnosis.snapshot import Topic
from client.client import Client
from client.name_matching import UnknownNameError, unknown_name_error
from client.offsets import leaders
from client.schemas.serde import Serde
from gateway.console.cluster_view import ClusterView
from gateway.console.user_context import user_context_of


class Fields(dict[str, str]):
    """The fields of a query string or a form. A missing field reads as an empty string."""

    def __missing__(self, key: str) -> str:
        return ""


class RequestContext(ExitStack):
    """Everything that the code for a console page needs during one request.

    A Kafka client is borrowed from the user's pool on first use, and returned when the `with` block ends.
    """

    def __init__(self, request: Request, filled: Mapping[str, str] | None = None) -> None:
        super().__init__()
        user_context = user_context_of(request)
        assert user_context is not None
        self.user_context = user_context
        self.headers = request.headers
        self.path = request.path_params
        """The path parameters, such as `topic`."""
        self.fields = Fields({**request.query_params, **(filled or {})})
        """The query parameters and the submitted form fields."""

    @cached_property
    def client(self) -> Client:
        return self.enter_context(self.user_context.clients.lend())

    @property
    def serde(self) -> Serde:
        """The Schema Registry serializer and deserializer for the logged-in user. Raises ClientError if no registry is
        configured.
        """
        if self.user_context.serde is None:
            raise UnknownNameError(
                "No Schema Registry is configured for this console: start it with `--schema-registry URL`"
            )
        return self.user_context.serde

    @cached_property
    def cluster(self) -> ClusterView:
        return self.user_context.poller.cluster()

    def await_rates(self) -> ClusterView:
        """Returns `cluster`, for a page that shows rates. Just after the console was opened, they take a moment."""
        if not self.cluster.has_rates:
            self.user_context.poller.await_rates()
            self.cluster = self.user_context.poller.cluster()
        return self.cluster

    @cached_property
    def topic(self) -> Topic:
        """The topic that the URL's path names. Raises ClientError if the topic is missing or hidden from the user."""
        name = self.path["topic"]
        if name not in self.cluster.topics and len(name) <= 249 and leaders(self.client, [name]):
            self.user_context.poller.refresh()  # The topic is newer than the last poll.
            self.cluster = self.user_context.poller.cluster()
        if name not in self.cluster.topics:
            raise unknown_name_error(name, self.cluster.topics, "topic")
        return self.cluster.topics[name]
