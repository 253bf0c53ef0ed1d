"""Parses, prints and compares Protobuf schemas (proto2 and proto3). Also encodes and decodes their values. Start with
`schema.py`.

A schema comes as the text of a .proto file (`parser.py`) or as a FileDescriptorProto in base64 (`from_descriptor.py`).
Both give the same tree (`elements.py`), which is printed and compared. The library `protobuf` is imported only for
descriptors, Google's own types, and values.
"""
