"""A row as Kafka Connect's JsonConverter writes it with `schemas.enable=true`."""

import json

MONEY = {"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}
_FIELDS = {
    "id": ({"type": "int64"}, 7, 7),
    "price": (MONEY, "B88=", "19.99"),
    "numeric": (MONEY, 0.5, "0.5"),
    "round": (MONEY | {"parameters": {"scale": "-2"}}, "AQ==", "100"),
    "ratio": (
        {"type": "struct", "name": "io.debezium.data.VariableScaleDecimal"},
        {"scale": 1, "value": "Dw=="},
        "1.5",
    ),
    "day": ({"type": "int32", "name": "org.apache.kafka.connect.data.Date"}, 7306, "1990-01-02"),
    "opens": ({"type": "int32", "name": "org.apache.kafka.connect.data.Time"}, 32_400_000, "09:00:00.000"),
    "created": (
        {"type": "int64", "name": "org.apache.kafka.connect.data.Timestamp"},
        1_769_860_800_000,
        "2026-01-31T12:00:00.000Z",
    ),
    "wall": ({"type": "int64", "name": "io.debezium.time.MicroTimestamp"}, 1, "1970-01-01T00:00:00.000001"),
    "rates": ({"type": "array", "items": MONEY}, ["/w==", None], ["-0.01", None]),
    "fees": ({"type": "map", "keys": {"type": "int32"}, "values": MONEY}, [[1, "AQ=="]], {"1": "0.01"}),
    "data": ({"type": "bytes"}, "B88=", "B88="),
}
ROW = {"type": "struct", "fields": [schema | {"field": name} for name, (schema, _, _) in _FIELDS.items()]}
PAYLOAD = {name: stored for name, (_, stored, _) in _FIELDS.items()}
CONVERTED = {name: converted for name, (_, _, converted) in _FIELDS.items()}


def envelope(schema, payload):
    return json.dumps({"schema": schema, "payload": payload}).encode()
