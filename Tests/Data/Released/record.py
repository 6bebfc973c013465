#!/usr/bin/env python3
"""Stands between members of the store and writes down one message of each kind that they say.

record.py FILE LISTEN:TARGET ...: takes connections on 127.0.0.1:LISTEN and passes them on to 127.0.0.1:TARGET. A message is
four bytes of length and that many bytes; the first one of a connection is the hello, or the question of a member that has
nothing. Ends by SIGTERM, with FILE written.
"""
import signal
import socket
import sys
import threading

RAFT = ["", "preVote", "preVoteResponse", "vote", "voteResponse", "append", "appendResponse", "heartbeat",
        "heartbeatResponse", "commit", "readIndex", "readIndexResponse", "installSnapshot", "timeoutNow"]
KINDS = ["", "raft", "propose", "proposeRefused", "snapshotChunk", "snapshotAnswer", "change", "stateReport",
         "stateVerdict", "stateWanted", "understands", "directory", "diskLow", "growthRefused", "stateTroubles"]
BYTES_MAX = 400
found = {}
lock = threading.Lock()


def name(frame):
    """The kind of a message; of one of Raft's also the kind of its body, behind three numbers of variable length."""
    if frame[0] != 1:
        return KINDS[frame[0]]
    place = 1
    for _ in range(3):
        while frame[place] & 0x80:
            place += 1
        place += 1
    return "raft " + RAFT[frame[place]]


def record(frame, is_first):
    if len(frame) > BYTES_MAX:
        return
    kind = name(frame) if not is_first else "hello" if frame[:2] == b"\x01\x00" else "inquiry"
    with lock:
        # An append with entries says more than one without.
        if kind not in found or (kind == "raft append" and len(frame) > len(found[kind])):
            found[kind] = frame


def read(stream, count):
    data = b""
    while len(data) < count:
        piece = stream.recv(count - len(data))
        if not piece:
            raise ConnectionError
        data += piece
    return data


def forward(source, target):
    is_first = True
    try:
        while True:
            head = read(source, 4)
            frame = read(source, int.from_bytes(head, "big"))
            record(frame, is_first)
            is_first = False
            target.sendall(head + frame)
    except OSError:
        source.close()
        target.close()


def serve(listener, port):
    while True:
        source, _ = listener.accept()
        try:
            target = socket.create_connection(("127.0.0.1", port))
        except OSError:
            source.close()
            continue
        for stream in (source, target):
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=forward, args=(source, target), daemon=True).start()
        threading.Thread(target=forward, args=(target, source), daemon=True).start()


def end(*_):
    with lock, open(sys.argv[1], "w") as file:
        for kind in sorted(found):
            file.write(f"{kind}:{found[kind].hex()}\n")
    sys.exit(0)


signal.signal(signal.SIGTERM, end)
for pair in sys.argv[2:]:
    listen, target = map(int, pair.split(":"))
    listener = socket.create_server(("127.0.0.1", listen))
    threading.Thread(target=serve, args=(listener, target), daemon=True).start()
while True:
    signal.pause()
