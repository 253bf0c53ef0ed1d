"""The image in the stacks of products that bundle a broker, on Docker: compose/products.yml, and the manual's recipes
in place of Redpanda and for the way back to an older Apache Kafka. Where no registry is reached, set PYTHON_IMAGE."""

import json
import os
import string
import subprocess
from contextlib import contextmanager

import pytest
import yaml
from confluent_kafka import KafkaError, TopicPartition

from config.property_writer import as_properties
from credentials.jaas import MODULE_OF_MECHANISM, LoginModule, as_property
from tests.packaging.compose.engine import IMAGE, ROOT, CheckError, Project, docker, wait_for
from tests.packaging.compose.files import documents, free_variables
from tests.support.apache_kafka import ApacheKafka
from tests.support.librdkafka import group_consumer, produce, producer, read_all
from tests.support.manual import blocks
from tests.support.needs import needs_docker
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = [pytest.mark.long, pytest.mark.docker]

FILES = {file["name"]: file for file in documents(ROOT / "tests/packaging/compose/products.yml")}
PASSWORD = "r-secret"


@pytest.fixture(scope="module", autouse=True)
def _image():
    needs_docker()
    base = ["--build-arg", "PYTHON_IMAGE"] if os.environ.get("PYTHON_IMAGE") else []
    docker("build", "--quiet", *base, "--tag", IMAGE, ".")


@contextmanager
def started(file, tmp_path):
    """Yields the project once its services are healthy or have succeeded, and its `x-reach` with the real ports."""
    ports = free_variables()
    path = tmp_path / "compose.yaml"
    path.write_text(json.dumps(file))
    with Project(file["name"], path, {**ports, "APP_PASSWORD": PASSWORD}) as project:
        project.compose("up", "--detach")
        wait_for(lambda: are_ready(project), "all services are healthy")
        yield project, json.loads(string.Template(json.dumps(file["x-reach"])).substitute(ports))


def are_ready(project):
    containers = project.containers()
    assert not [each["Service"] for each in containers if each["ExitCode"]]
    return all(each["Health"] == "healthy" or each["State"] == "exited" for each in containers)


def run_beside(project, *command, variables=()):
    options = [f"--env={each}" for each in variables]
    return docker("run", "--rm", "--no-healthcheck", f"--network={project.name}_default", *options, IMAGE, *command)


def check_clients(project, reach):
    """Returns the topics."""
    login, mechanisms = reach.get("login"), reach.get("mechanisms", [None])
    topics = check_inside(project, reach, login, mechanisms[0])
    for mechanism in mechanisms if "host" in reach else ():
        settings, value = librdkafka_login(login, mechanism), f"by {mechanism}".encode()
        produce(reach["host"], "orders", [value], settings, partition=0)
        assert read_all(reach["host"], "orders", settings=settings)[-1].value == value
        if login:
            for wrong in ([login[0], "wrong"], ["user", "bitnami"]):
                assert_refused(reach["host"], librdkafka_login(wrong, mechanism))
    if login:
        assert login[1] not in project.compose("logs")
    return topics


def check_inside(project, reach, login, mechanism):
    settings = {}
    if login:
        module = LoginModule(MODULE_OF_MECHANISM[mechanism], {"username": login[0], "password": login[1]})
        settings = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism}
        settings["sasl.jaas.config"] = as_property(module)
    script = f"""
        printenv SETTINGS > /tmp/client.properties
        cd {reach.get("tools", "/opt/kafka/bin")}
        at='--bootstrap-server {reach["inside"]} --command-config /tmp/client.properties'
        ./kafka-topics.sh $at --create --topic orders --partitions 1 > /dev/null
        echo hello | ./kafka-console-producer.sh $at --topic orders
        ./kafka-console-consumer.sh $at --topic orders --group readers --from-beginning --max-messages 1 \
            --timeout-ms 60000
        ./kafka-topics.sh $at --list
    """
    output = run_beside(project, "sh", "-ec", script, variables=[f"SETTINGS={as_properties(settings)}"])
    consumed, *topics = output.splitlines()
    assert consumed == "hello"
    return set(topics)


def librdkafka_login(login, mechanism):
    if not login:
        return {}
    settings = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism}
    return {**settings, "sasl.username": login[0], "sasl.password": login[1]}


def assert_refused(bootstrap, settings):
    errors = []
    client = producer(bootstrap, {**settings, "error_cb": lambda error: errors.append(error.code()), "log_level": 0})
    try:
        client.produce("orders", b"refused")
        wait_until(lambda: client.poll(0.1) >= 0 and KafkaError._AUTHENTICATION in errors, "the login is refused")
    finally:
        client.purge()
        client.flush(DEADLINE_S)


@pytest.mark.parametrize("name", ["datahub", "thingsboard", "akvorado", "openim", "cluster"])
def test_a_stack_runs_with_only_the_image_name_changed(name, tmp_path):
    with started(FILES[name], tmp_path) as (project, reach):
        check_clients(project, reach)
        assert "about security" not in project.compose("logs")


def test_sentry_has_a_quiet_log_and_large_records(tmp_path):
    with started(FILES["sentry"], tmp_path) as (project, reach):
        check_clients(project, reach)
        large = os.urandom(49_000_000)
        produce(reach["host"], "orders", [large], {"message.max.bytes": 50_000_000})
        assert read_all(reach["host"], "orders")[-1].value == large
        log = project.compose("logs")
        assert "Kafka Server started" in log and "INFO" not in log


def test_opentelemetry_builds_on_the_user_appuser(tmp_path):
    file, image = FILES["opentelemetry"], f"{IMAGE}-appuser"
    docker("build", "--quiet", "--tag", image, "-", stdin=f"FROM {IMAGE}\n{file['x-dockerfile']}")
    file = {"name": file["name"], "x-reach": file["x-reach"], "services": {"kafka": {**file["services"]["kafka"]}}}
    file["services"]["kafka"]["image"] = image
    try:
        with started(file, tmp_path) as (project, reach):
            check_clients(project, reach)
            assert "the Java agent in KAFKA_OPTS is ignored" in project.compose("logs")
    finally:
        docker("image", "rm", image)


def test_debezium_has_its_variables_paths_and_commands(tmp_path):
    with started(FILES["debezium"], tmp_path) as (project, reach):
        assert "history" in check_clients(project, reach)
        assert "node.id=4" in project.compose("exec", "--no-TTY", "kafka", "cat", "/kafka/data/4/meta.properties")
        assert "INFO" not in project.compose("logs")
        broker = ["KAFKA_BROKER=kafka:9092"]
        run_beside(project, "create-topic", "-p", "2", "-c", "compact", "changes", variables=broker)
        assert "changes" in run_beside(project, "list-topics", variables=broker).split()
        watched = run_beside(project, "watch-topic", "-a", "-k", "orders", "--max-messages", "1", variables=broker)
        assert watched == "null\thello\n"


def redpanda_recipe(name):
    recipe, _ = blocks("start/containers", "In place of Redpanda", "yaml")
    recipe = recipe.replace("image: barnabas", f"image: {IMAGE}").replace("127.0.0.1:19092:", "127.0.0.1:${PORT}:")
    file = yaml.safe_load(recipe.replace("localhost:19092", "127.0.0.1:${PORT}"))
    return {**file, "name": name, "x-reach": {"inside": "redpanda:9092", "host": "127.0.0.1:${PORT}"}}


def test_posthog_creates_topics_in_a_container_that_waits_for_the_broker(tmp_path):
    file = redpanda_recipe("posthog")
    gateway = {"KAFKA_GATEWAY_HOST": "0.0.0.0", "KAFKA_GATEWAY_REGISTRY_PORT": 8081, "KAFKA_GATEWAY_REST_PORT": 8082}
    file["services"]["redpanda"]["environment"] |= gateway
    with started(file, tmp_path) as (project, reach):
        wait_for(lambda: project.health("topics") == "exited", "the topics are created")
        assert {"events", "clicks"} <= check_clients(project, reach)
        project.compose("run", "--rm", "topics")  # as at each later start
        script = "curl -fs redpanda:9404/readyz && curl -fs redpanda:8081/subjects && curl -fs redpanda:8082/topics"
        assert "clicks" in run_beside(project, "sh", "-c", script)


def test_huly_logs_in_with_a_password(tmp_path):
    file = redpanda_recipe("huly")
    _, with_password = blocks("start/containers", "In place of Redpanda", "yaml")
    file["services"]["redpanda"]["environment"] |= yaml.safe_load(with_password)["environment"]
    del file["services"]["topics"]
    file["x-reach"] |= {"login": ["app", PASSWORD], "mechanisms": ["SCRAM-SHA-256", "PLAIN"]}
    with started(file, tmp_path) as (project, reach):
        assert {"events", "clicks"} <= check_clients(project, reach)


def test_tempo_needs_only_the_broker(tmp_path):
    file = redpanda_recipe("tempo")
    del file["services"]["topics"]
    with started(file, tmp_path) as (project, reach):
        check_clients(project, reach)
        produce(reach["host"], "created-by-a-write", [b"span"])


@pytest.mark.parametrize("command", ["redpanda start --smp 1", "start --smp 1", "rpk redpanda start"])
def test_redpandas_commands_name_the_recipe(command):
    with pytest.raises(CheckError, match=r'"In place of Redpanda" in start/containers\.md'):
        docker("run", "--rm", "--network=none", IMAGE, *command.split())


def test_apache_kafka_3_6_starts_on_a_directory_that_was_formatted_for_it(tmp_path):
    (setting,) = blocks("start/containers", "Keeping the way back open", "yaml")
    service = FILES["datahub"]["services"]["kafka"]
    service = {**service, "environment": service["environment"] | yaml.safe_load(setting)["environment"]}
    service["command"] = "/etc/confluent/docker/run"
    kafka = ApacheKafka(tmp_path / "kafka", data=tmp_path / "data", version="3.6.2")
    kafka.fix_voters()
    with started({**FILES["datahub"], "services": {"kafka": service}}, tmp_path) as (project, reach):
        check_clients(project, reach)
        project.compose("stop", "--timeout", "60")
        container = project.containers("kafka")[0]["ID"]
        subprocess.run(["docker", "cp", f"{container}:/var/lib/kafka/data", kafka.data], check=True)
    kafka.properties["offsets.topic.num.partitions"] = "50"
    try:
        kafka.start().await_broker()
        produce(kafka.bootstrap, "orders", [b"by Kafka"])
        assert [each.value for each in read_all(kafka.bootstrap, "orders")] == [b"hello", b"by None", b"by Kafka"]
        consumer = group_consumer(kafka.bootstrap, "readers")
        try:
            assert consumer.committed([TopicPartition("orders", 0)], DEADLINE_S)[0].offset == 1
        finally:
            consumer.close()
    finally:
        kafka.kill()
