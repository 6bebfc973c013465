"""Tests of the encodings and framings of the twin's client."""
import io
import unittest
from random import Random

from . import blocks, manifests, protobuf, transports
from .manners import PLAIN, Encoding, Envelope, Manner, Transport
from .walks import plan, with_manners

MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"b": "c"}}


class Encodings(unittest.TestCase):
    def test_an_empty_envelope_has_the_bytes_of_protocol_buffers(self) -> None:
        headers, content = Manner(Encoding.PROTOBUF, Envelope.EMPTY).request(MAP, "json")
        self.assertEqual(headers["content-type"], protobuf.MEDIA_TYPE)
        self.assertEqual(content, b"k8s\0\n\4\n\0\x12\0\x12\r\n\3\n\1a\x12\6\n\1b\x12\1c")

    def test_protobuf_keeps_embedded_messages_negative_numbers_and_times(self) -> None:
        probe = {"tcpSocket": {"port": "web"}, "periodSeconds": -1}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"creationTimestamp": "2020-01-01T00:00:00Z"},
               "spec": {"containers": [{"name": "a", "livenessProbe": probe, "resources": {"limits": {"cpu": "1"}}}]},
               "status": {}}
        self.assertEqual(protobuf.unpacked(protobuf.packed(pod, pod)), pod)

    def test_an_object_that_does_not_fit_its_type_goes_as_json(self) -> None:
        for odd in ({"data": 1}, {"unknown": "a"}, {"kind": "Custom"}):
            headers, _ = Manner(Encoding.PROTOBUF).request(MAP | odd, "json")
            self.assertEqual(headers["content-type"], "application/json")

    def test_yaml_quotes_what_would_be_no_string(self) -> None:
        self.assertEqual(blocks.write({"a": [{"b": "no", "c": {}}, "1"], "y": "word"}),
                         'a:\n  - b: "no"\n    c: {}\n  - "1"\n"y": word')

    def test_yaml_is_read_with_its_quotes_folds_and_literal_blocks(self) -> None:
        words = "a:\n- b: 'c: d\n    e'\n  k:{\"f\":1}: {}\n- yes\ng: |-\n  h\n  i: j\nl:\n  m: \"1\"\n"
        self.assertEqual(blocks.read(words),
                         {"a": [{"b": "c: d e", 'k:{"f":1}': {}}, True], "g": "h\ni: j", "l": {"m": "1"}})

    def test_frames_are_joined_and_pings_passed_over(self) -> None:
        frames = b"\x01\x01a\x89\x00\x80\x7e\x00\x01b\x82\x01c\x88\x00\x81\x01d"
        self.assertEqual(list(transports.messages(io.BytesIO(frames))), [("text", b"ab"), ("binary", b"c")])


class Planning(unittest.TestCase):
    def test_ten_walks_use_each_encoding_and_envelope_and_both_versions_of_http(self) -> None:
        walks = [with_manners(plan(manifests.sources()[0].example(seed), Random(seed)), Random(seed))
                 for seed in range(10)]
        used = {value for walk in walks for action in walk.actions for value in vars(action.manner).values()}
        self.assertLessEqual({*Encoding, *Envelope, Transport.HTTP1, Transport.HTTP2}, used)

    def test_a_manner_shrinks_to_the_plain_one_or_by_one_oddity(self) -> None:
        self.assertEqual(list(Manner(Encoding.YAML, agent="a").plainer()),
                         [PLAIN, Manner(agent="a"), Manner(Encoding.YAML)])
