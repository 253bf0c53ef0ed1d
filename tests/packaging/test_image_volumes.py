"""The folder that the image chooses when a volume is mounted on /var/lib/barnabas, and its guard for lost volumes."""

import json

import pytest

from tests.support.image import image_script

pytestmark = pytest.mark.extended

# `new_container` mounts a new anonymous volume inside the user's, as Docker does.
MOUNTS = """
    parent=tmp/volumes/mine/_data
    data=var/lib/barnabas/data
    install -d -o 1000 $parent $parent/data
    mount --bind $parent var/lib/barnabas
    new_container() {
        ! mountpoint -q $data || umount $data
        anonymous=tmp/volumes/$(printf %064d $((++count)))/_data
        install -d -o 1000 $anonymous
        mount --bind $anonymous $data
    }
    fill() { install -d -o 1000 $1; install -o 1000 /dev/null $1/meta.properties; }
    new_container
"""
CONFIGURE = "bash -euc '. /opt/barnabas/docker/node.sh; configure_node; echo $KAFKA_LOG_DIRS'"


def test_the_data_of_an_anonymous_volume_moves_into_the_volume_on_the_parent():
    output = image_script(f"""{MOUNTS}
        begin log sh -c 'exec barnabas serve'
        image topic create orders > /dev/null
        stop
        image {CONFIGURE}
        test ! -e $data/meta.properties
        image {CONFIGURE}
        new_container
        begin log serve --durable
        image topic list
        stop
    """)
    assert "orders" in output
    assert output.count("copying the data") == 1
    assert "WARNING" not in output


@pytest.mark.parametrize(
    ("steps", "folder", "warning"),
    [
        ("", "/kafka-data", ""),
        ("env=(KAFKA_LOG_DIRS=/var/lib/barnabas/data/)", "/kafka-data", ""),
        ("fill $parent", "", ""),
        ("fill $data/kafka-data", "/data/kafka-data", ""),
        ("volume /$data 1000:0", "/data", ""),
        ("umount $data; fill $data", "/data", ""),
        ("umount $data; volume /var/lib/barnabas 1000:0; mkdir $data; new_container; fill $data", "/data", ""),
        ("fill $data; fill $parent/kafka-data", "/data", "both volumes have data"),
        ("fill $data; chown 0 $parent", "/data", "user 1000 cannot write"),
        ("install -d -o 1000 $data/orders-0", "/data", "no meta.properties"),
        ("fill $data; install -m 600 /dev/null $data/unreadable", "/data", "copying it has failed"),
        ("fill $data; mount -o remount,size=5m tmp; fallocate -l 2M $data/log", "/data", "free space"),
        ("fill $data/a; env=(KAFKA_LOG_DIRS=/var/lib/barnabas/data/a)", "/data/a", "KAFKA_LOG_DIRS names it"),
    ],
)
def test_the_choice_of_the_folder_hides_no_data(steps, folder, warning):
    output = image_script(f"{MOUNTS}\n{steps}\nimage {CONFIGURE}\nfind $parent $data -name '.copy*' -o -name '*.moved'")
    assert output.splitlines()[-1] == f"/var/lib/barnabas{folder}"
    assert ("WARNING" in output) == bool(warning)
    assert warning in output


@pytest.mark.parametrize("command", [CONFIGURE, "serve --help"])
@pytest.mark.parametrize("steps", ["chown 0 $parent", "env=(KAFKA_LOG_DIRS=/var/lib/barnabas/data/a)"])
def test_a_new_node_does_not_start_in_the_anonymous_volume_that_hides_the_users(steps, command):
    output = image_script(f"{MOUNTS}\n{steps}\nimage {command} || echo refused")
    assert "would not be in your volume" in output and output.endswith("refused\n")


@pytest.mark.parametrize("command", ["serve", "/etc/kafka/docker/run"])
@pytest.mark.parametrize(
    ("variable", "is_synced"), [("KAFKA_NUM_PARTITIONS=2", True), ("KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9", False)]
)
def test_the_image_syncs_unless_a_variable_turns_that_off(command, variable, is_synced):
    output = image_script(f"""
        env=({variable})
        begin log {command}
        image config get broker 1 log.flush.interval.messages --json
        stop
    """)
    assert (json.loads(output.splitlines()[0])["value"] == "1") == is_synced


def test_a_node_that_has_lost_its_volume_waits_until_all_other_voters_are_current():
    reports = [
        json.dumps({"has_quorum": has_quorum, "voters_down": [3], "voters_lagging": lagging})
        for has_quorum, lagging in ((None, []), (True, [5]), (True, []))
    ]
    output = image_script(f"""
        env=(KAFKA_NODE_ID=3 BARNABAS_KNOWN_NODES_DIR=/var/lib/barnabas-nodes)
        image {CONFIGURE} > /dev/null
        test ! -e var/lib/barnabas-nodes/3
        touch var/lib/barnabas/data/meta.properties
        until test -e var/lib/barnabas-nodes/3; do sleep 0.1; done
        rm var/lib/barnabas/data/meta.properties opt/barnabas/bin/barnabas
        printf '%s\\n' '' '{"' '".join(reports)}' > var/lib/barnabas/reports
        printf '#!/bin/sh\\nhead -n 1 reports; sed -i 1d reports' > opt/barnabas/bin/barnabas
        chmod +x opt/barnabas/bin/barnabas
        image {CONFIGURE} > /dev/null
    """)
    assert [line.rpartition(": ")[2] for line in output.splitlines()[1:]] == [
        "`barnabas cluster health` fails",
        "they have no quorum",
        "controller 5 is down or lags",
        "node 3 rejoins the cluster",
    ]
