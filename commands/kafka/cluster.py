"""`kafka-cluster`: the id of the cluster, and where its nodes listen. Counterpart: ClusterTool."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from client.client import Client
from client.cluster import describe_brokers, unregister_broker, unregister_controller
from commands.kafka.subcommands import Parser, add_connection, client_of
from commands.kafka.tables import Column, lines


def run(arguments: Sequence[str]) -> int:
    options = _parser().parse_args(arguments)
    with client_of(options, options.command_config) as client:
        match options.command:
            case "cluster-id":
                print(f"Cluster ID: {client.retry(client.view).cluster_id}")
            case "list-endpoints":
                _list_endpoints(client, options)
            case "unregister":
                unregister_broker(client, options.id)
                print(f"Broker {options.id} is no longer registered.")
            case "unregister-controller":
                unregister_controller(client, options.id)
                print(f"Controller {options.id} is no longer registered.")
    return 0


def _parser() -> Parser:
    parser = Parser(prog="kafka-cluster", description="The Kafka cluster tool.")
    commands = parser.add_subparsers(dest="command", required=True, parser_class=Parser)
    cluster_id = commands.add_parser("cluster-id", help="print the id of the cluster")
    endpoints = commands.add_parser("list-endpoints", help="print the addresses of brokers or controllers")
    endpoints.add_argument("--include-fenced-brokers", action="store_true", help="include fenced brokers")
    unregister = commands.add_parser("unregister", help="unregister a broker that is permanently gone")
    of_controller = commands.add_parser(
        "unregister-controller", help="unregister a controller that is permanently gone"
    )
    for command in (unregister, of_controller):
        command.add_argument("--id", "-i", type=int, required=True, metavar="ID", help="its node.id")
    for command in (cluster_id, endpoints, unregister, of_controller):
        add_connection(command, has_short=True)
        command.add_argument("--command-config", "--config", "-c", metavar="FILE", help="a client properties file")
    return parser


def _list_endpoints(client: Client, options: argparse.Namespace) -> None:
    rows: list[tuple[object, ...]]
    if options.bootstrap_server is None:
        nodes = client.retry(client.view).nodes.values()
        rows = [(node.id, node.address.host, node.address.port, node.rack or "null", "controller") for node in nodes]
        states = []
    else:
        brokers = describe_brokers(client, include_fenced=options.include_fenced_brokers)
        rows = [
            (each.broker_id, each.host, each.port, each.rack or "null", _state(each.is_fenced), "broker")
            for each in brokers
        ]
        states = [Column("STATE", 10)]
    columns = (
        *(Column("ID", 10), Column("HOST", 1), Column("PORT", 10), Column("RACK", 10)),
        *(*states, Column("ENDPOINT_TYPE", 15)),
    )
    print(*lines(columns, rows), sep="\n")


def _state(is_fenced: bool) -> str:
    return "fenced" if is_fenced else "unfenced"
