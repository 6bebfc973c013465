"""plugin.py FOLDER: the CSI driver and the device plugin of one scene, on one node, until its input ends.

It reads FOLDER/scene and appends each call to FOLDER/calls. The files `hold` and `sick` there change its behaviour.
"""
import json
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

from Tests.Support.Harness.wire import decode, encode

from .tree import JSON, text

FOLDER, ROOT = Path(sys.argv[1]), Path("/var/lib/kubelet")
SCENE = json.loads((FOLDER / "scene").read_text())
NAME, CALLS = SCENE["name"], FOLDER / "calls"
CSI, REGISTRAR = ROOT / f"plugins/{NAME}.sock", ROOT / f"plugins_registry/{NAME}.sock"
DEVICES, KUBELET = ROOT / f"device-plugins/{NAME}.sock", ROOT / "device-plugins/kubelet.sock"
SLOW_SECONDS = 5
OPTIONS = {1: SCENE["preStart"], 2: SCENE["prefers"]}
USE = {"block": {}, "mount": {"type": str, "flags": list, "group": str}, "access": {"mode": int}}
HANDLERS: dict[str, grpc.RpcMethodHandler] = {}


def _note(method: str, request: JSON) -> str:
    """Returns the fault of this call: `slow`, `held`, or the code of its answer."""
    fault = SCENE["faults"].get(method, "OK")
    if fault.endswith(" once") and f'"{method}"' in CALLS.read_text():
        fault = "OK"
    fault = fault.removesuffix(" once")
    with CALLS.open("a") as calls:
        calls.write(text([method, fault if fault.isupper() else "OK", request]) + "\n")
    return fault


def call(method: str, **shape: JSON) -> Callable[[Callable[[JSON], JSON]], None]:
    def add(answer: Callable[[JSON], JSON]) -> None:
        def handle(data: bytes, context: grpc.ServicerContext) -> bytes:
            request = decode(data, shape)
            fault = _note(method, request)
            time.sleep(SLOW_SECONDS if fault == "slow" else 0)
            while fault == "held" and (FOLDER / "hold").exists() and context.is_active():
                time.sleep(0.5)
            if fault.isupper() and fault != "OK":
                context.abort(grpc.StatusCode[fault], "as planned")
            return encode(answer(request) or {}) if context.is_active() else b""

        HANDLERS[method] = grpc.unary_unary_rpc_method_handler(handle)

    return add


def _is_mounted(path: str) -> bool:
    return f" {path} " in Path("/proc/mounts").read_text()


def _bind(source: str | Path, target: str) -> None:
    if not _is_mounted(target):
        subprocess.run(["mount", "--bind", source, target], check=True)


def _unbind(request: JSON) -> None:
    if _is_mounted(request["path"]):
        subprocess.run(["umount", request["path"]], check=True)


call("GetInfo")(lambda _: {1: "CSIPlugin", 2: f"{NAME}.twin.test", 3: str(CSI), 4: "1.0.0"})
call("NodeGetInfo")(lambda _: {1: "here", 2: SCENE["volumesMax"], 3: {1: {1: f"{NAME}.twin.test/rack", 2: "a"}}})
call("NodeGetCapabilities")(lambda _: {1: [{1: {1: number}} for number in SCENE["capabilities"]]})
call("NodeUnpublishVolume", volume=str, path=str)(_unbind)
call("NodeUnstageVolume", volume=str, path=str)(_unbind)
call("GetDevicePluginOptions")(lambda _: OPTIONS)
call("PreStartContainer", ids=list)(lambda _: {})


@call("NotifyRegistrationStatus", registered=int, error=str)
def _notify(request: JSON) -> None:
    """Kubernetes' registrar exits after a refusal, and comes back with a new socket."""
    if "registered" not in request:
        REGISTRAR.unlink()


@call("NodeStageVolume", volume=str, attachment=dict, path=str, use=USE, secrets=dict, context=dict)
def _stage(request: JSON) -> None:
    _bind(FOLDER / "volume", request["path"])


@call("NodePublishVolume", volume=str, attachment=dict, staging=str, path=str, use=USE, readOnly=int, secrets=dict,
      context=dict)
def _publish(request: JSON) -> None:
    Path(request["path"]).mkdir(exist_ok=True)
    _bind(request.get("staging", FOLDER / "volume"), request["path"])


@call("GetPreferredAllocation", container={"available": list, "required": list, "count": int})
def _prefer(request: JSON) -> JSON:
    """The last devices, whichever are required."""
    return {1: {1: sorted(request["container"]["available"])[-request["container"]["count"]:]}}


@call("Allocate", container={"ids": list})
def _allocate(request: JSON) -> JSON:
    ids = sorted(request["container"]["ids"])
    environment = [{1: "TWIN_CARDS", 2: ",".join(ids)}, {1: "TWIN_OWNER", 2: "plugin"}]
    return {1: {1: environment, 2: {1: "/card", 2: str(FOLDER / "scene"), 3: True},
                3: [{1: "/dev/card", 2: "/dev/zero", 3: "rw"} for _ in ids]}}


def _list(_: bytes, context: grpc.ServicerContext) -> Iterator[bytes]:
    sent = None
    while context.is_active():
        health = ["Healthy"] * 3 + ["Unhealthy" if (FOLDER / "sick").exists() else "Healthy"]
        if health != sent:
            yield encode({1: [{1: f"card{number}", 2: each} for number, each in enumerate(health)]})
        sent = health
        time.sleep(1)


def _serve(socket: Path) -> grpc.Server:
    server = grpc.server(ThreadPoolExecutor(8))
    services = ["pluginregistration.Registration", "csi.v1.Node", "v1beta1.DevicePlugin"]
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(name, HANDLERS) for name in services])
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    return server


def _register() -> bool:
    request = {1: "v1beta1", 2: DEVICES.name, 3: f"twin.test/{NAME}", 4: OPTIONS if SCENE["sendsOptions"] else {}}
    with grpc.insecure_channel(f"unix:{KUBELET}") as channel:
        answer = channel.unary_unary("/v1beta1.Registration/Register").future(encode(request), timeout=30)
        return answer.code() == grpc.StatusCode.OK


def main() -> None:
    HANDLERS["ListAndWatch"] = grpc.unary_stream_rpc_method_handler(_list)
    CSI.parent.mkdir(exist_ok=True)
    servers, is_registered = {socket: _serve(socket) for socket in (CSI, REGISTRAR, DEVICES)}, False
    reader = threading.Thread(target=sys.stdin.read)
    reader.start()
    while reader.is_alive():
        # A kubelet removes the sockets of device plugins when it starts.
        for socket in [each for each in servers if not each.exists()]:
            servers[socket].stop(0).wait()
            servers[socket], is_registered = _serve(socket), is_registered and socket != DEVICES
        is_registered = is_registered or _register()
        reader.join(1)
    for server in servers.values():
        server.stop(0).wait()


main()
