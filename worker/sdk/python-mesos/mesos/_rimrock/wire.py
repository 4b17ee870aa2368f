"""Protobuf by field number, for the v1 API's Call and Event, which mesos.interface lacks."""

# The messages inside them have the same wire format as those of mesos_pb2.

import struct


def to_bytes(text):
    return text.encode("utf-8") if isinstance(text, type(b"".decode())) else bytes(text)


def to_str(data):
    return data if str is bytes else data.decode("utf-8", "replace")


def copy_of(message):
    copy = type(message)()
    copy.CopyFrom(message)
    return copy


# Encodes {number: value}. A value is None, an enum's number, a string, a message, or a list.
def pack(fields):
    parts = []
    for number, values in sorted(fields.items()):
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                parts += [_varint(number << 3), _varint(value)]
            elif value is not None:
                is_message = hasattr(value, "SerializeToString")
                data = value.SerializeToString() if is_message else to_bytes(value)
                parts += [_varint(number << 3 | 2), _varint(len(data)), data]
    return b"".join(parts)


def _varint(value):
    rest = _varint(value >> 7) if value > 127 else b""
    return struct.pack("B", value & 127 | (128 if rest else 0)) + rest


# A decoded message: {number: [values]}. Varints are numbers, and all other values are bytes.
class Fields(dict):
    def __init__(self, data):
        at = 0
        while at < len(data):
            key, at = _read_varint(data, at)
            size = {1: 8, 5: 4}.get(key & 7)
            if size is None:
                size, at = _read_varint(data, at)
            value = size
            if key & 7 != 0:
                value, at = data[at : at + size], at + size
            self.setdefault(key >> 3, []).append(value)

    def one(self, number, default=b""):
        return self.get(number, [default])[-1]

    # Returns the first of these numbers that is present, or None, and its decoded message.
    def first_of(self, numbers):
        number = next((it for it in numbers if it in self), None)
        return number, Fields(self.one(number))

    def message(self, number, message_type):
        return message_type.FromString(self.one(number))


def _read_varint(data, start):
    value = 0
    for index, byte in enumerate(bytearray(data[start : start + 10])):
        value |= (byte & 127) << 7 * index
        if byte < 128:
            return value, start + index + 1
    raise ValueError("the event is not valid protobuf")
