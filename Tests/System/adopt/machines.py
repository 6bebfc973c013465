"""Machines for kubeadm: namespaces with systemd and containerd, on a switch that has no way out.

Containers see the machine's /usr, so one small image stands for all of Kubernetes' images.
"""

import hashlib
import io
import json
import os
import shutil
import signal
import subprocess
import tarfile
from pathlib import Path

from Tests.Support.Harness.commands import Commands, attempt
from Tests.Support.Harness.machines import as_root
from Tests.Support.Harness.waiting import Patience

from .disk import Disk

HERE = Path(__file__).resolve().parent
PROGRAMS = [
    "kubeadm",
    "kubelet",
    "kubectl",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
    "etcd",
    "etcdctl",
    "helm",
    "coredns",
]
PATH = "/usr/local/bin:/usr/sbin:/usr/bin"
SECONDS_MAX = 900
UNITS = {
    **dict.fromkeys(["sysinit.target", "basic.target", "multi-user.target", "timers.target"], "[Unit]\n"),
    "lab.target": "[Unit]\nWants=containerd.service cgroups.service\n",
    # With cgroup v1, systemd empties each hierarchy that no unit uses.
    "cgroups.service": "[Service]\nExecStart=/bin/sleep infinity\nDevicePolicy=closed\nCPUWeight=100\nIOWeight=100\n",
    "service.d/log.conf": "[Service]\nStandardOutput=append:/var/log/%N.log\nStandardError=inherit\n",
    "containerd.service": "[Service]\nType=notify\nExecStart=/usr/bin/containerd\nKillMode=process\nDelegate=yes\n",
    "kubelet.service": """[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/usr/local/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \\
  --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
Restart=always
RestartSec=2
""",
}
RUNTIME = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "lab.test/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
containerd.runtimes.runc = {runtime_type = "io.containerd.runc.v2", base_runtime_spec = "/etc/containerd/spec.json"}
"""
run = Commands(seconds=SECONDS_MAX).run
wait = Patience(300, pause_seconds=2, tolerated=(RuntimeError, OSError)).wait


def archive(files: dict[str, bytes | str]) -> bytes:
    """A text is the target of a link."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.mode = 0o755
            if isinstance(content, str):
                entry.type, entry.linkname, content = tarfile.SYMTYPE, content, b""
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


def busybox() -> dict[str, bytes]:
    """The program with its loader and libraries, if it has any: a sandbox does not see the machine's /usr."""
    program = shutil.which("busybox", path=PATH) or "/bin/busybox"
    listing = attempt("ldd", program).stdout
    paths = [word for word in listing.split() if word.startswith("/")]
    libraries = {"usr" + path.removeprefix("/usr"): Path(path).read_bytes() for path in paths}
    return {"busybox": Path(program).read_bytes(), **libraries}


def images(names: list[str]) -> bytes:
    layer = archive(
        {
            **busybox(),
            "etc/protocols": b"tcp 6\nudp 17\nsctp 132\n",
            **{name: f"usr/{name}" for name in ["bin", "sbin", "lib", "lib64"]},
        }
    )
    files: dict[str, bytes | str] = {"layer.tar": layer}
    manifest = []
    for index, (tags, entry) in enumerate(
        [
            (names, []),
            (["lab.test/coredns:1"], ["coredns"]),
            (["lab.test/pause:1"], ["/busybox", "sh", "-c", "trap exit TERM; /busybox sleep 999999 & wait"]),
        ]
    ):
        files[f"{index}.json"] = json.dumps(
            {
                "architecture": "amd64",
                "os": "linux",
                "config": {"Env": [f"PATH={PATH}"], "Entrypoint": entry},
                "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
            }
        ).encode()
        manifest.append({"Config": f"{index}.json", "RepoTags": tags, "Layers": ["layer.tar"]})
    return archive({**files, "manifest.json": json.dumps(manifest).encode()})


def cgroup_roots() -> list[Path]:
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    return [Path(each[1]) for each in mounts if each[2] == "cgroup" or each[1:3] == ["/sys/fs/cgroup", "cgroup2"]]


class Machine:
    def __init__(self, lab: "Lab", number: int) -> None:
        self.lab, self.name, self.address = lab, f"cp{number}", f"10.77.0.1{number}"
        self.folder, self.namespace = lab.folder / self.name, f"{lab.switch}-{number}"
        self.disk = Disk(self.folder)

    def _first_process(self) -> str:
        parent = (self.folder / "pid").read_text()
        return Path(f"/proc/{parent}/task/{parent}/children").read_text().strip()

    def command(self, *words: object) -> list[str]:
        kubeconfig = "/etc/kubernetes/admin.conf"
        return as_root(self._first_process(), *words, PATH=PATH, HOME=self.folder, KUBECONFIG=kubeconfig)

    def sh(self, script: str, stdin: str = "") -> str:
        return run(*self.command("sh", "-ec", script), stdin=stdin)

    def write(self, path: str, text: str) -> None:
        self.sh(f"mkdir -p $(dirname {path}); cat >{path}", text)

    def boot(self, mounted: set[str]) -> None:
        self.disk.attach()
        run("ip", "netns", "add", self.namespace)
        run(
            "sh",
            "-ec",
            f"""
            ip -n {self.lab.switch} link add {self.name} up master br0 type veth peer eth0 netns {self.namespace}
            ip="ip -n {self.namespace}"; $ip address add {self.address}/24 dev eth0
            $ip link set eth0 address 02:00:00:00:00:{self.address[-2:]}
            $ip link set eth0 up; $ip link set lo up; $ip route add default via 10.77.0.1""",
        )
        spec = json.loads(run("ctr", "oci", "spec"))
        spec["process"].pop("rlimits")
        spec["mounts"] += [
            {"destination": path, "source": path, "type": "bind", "options": ["rbind", "ro"]}
            for path in sorted(mounted)
        ]
        packaged = {
            path.name: path.read_text().replace("@BINDIR@", "/usr/local/bin")
            for path in (HERE.parents[2] / "packaging/systemd").iterdir()
        }
        files = {f"lab/{name}": text for name, text in {**UNITS, **packaged}.items()} | {
            "containerd/config.toml": RUNTIME,
            "containerd/spec.json": json.dumps(spec),
            "hostname": self.name,
            "resolv.conf": "nameserver 10.77.0.1\n",
            "machine-id": os.urandom(16).hex() + "\n",
            "hosts": "127.0.0.1 localhost\n" + "".join(f"{each.address} api.test\n" for each in self.lab.machines),
        }
        for name, text in files.items():
            (self.folder / "etc" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / "etc" / name).write_text(text)
        with (self.folder / "boot.log").open("w") as log:
            process = subprocess.Popen(
                [
                    "nsenter",
                    f"--net=/run/netns/{self.namespace}",
                    "unshare",
                    "-pmuiC",
                    "--fork",
                    "--kill-child",
                    "--mount-proc",
                    "sh",
                    HERE / "boot.sh",
                    self.name,
                    self.folder,
                    self.lab.folder,
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                preexec_fn=self._enter_cgroups,
            )
        (self.folder / "pid").write_text(str(process.pid))
        wait(
            f"{self.name} has booted",
            lambda: Path(f"/proc/{self._first_process()}/comm").read_text() == "systemd\n"
            and self.sh("systemctl is-active containerd"),
            90,
        )

    def cut_power(self) -> None:
        """The cable goes first, so that no other machine hears of the disk's errors."""
        run("ip", "-n", self.lab.switch, "link", "delete", self.name)
        self.disk.halt()
        self.end()
        self.disk.recover()

    def boot_again(self) -> None:
        """After `cut_power`. The machine's systemd starts no enabled unit by itself."""
        mounts = json.loads((self.folder / "etc/containerd/spec.json").read_text())["mounts"]
        self.boot({each["source"] for each in mounts if each["type"] == "bind"})
        self.sh("""sh -e /etc/routes; systemctl start kubelet
            ! test -L /etc/systemd/system/multi-user.target.wants/tern-master.service ||
              systemctl start --no-block tern-master""")

    def _enter_cgroups(self) -> None:
        for root in cgroup_roots():
            (root / self.namespace).mkdir(exist_ok=True)
            for name in ["cpuset.cpus", "cpuset.mems"]:
                if (root / name).exists():
                    (root / self.namespace / name).write_text((root / name).read_text())
            (root / self.namespace / "cgroup.procs").write_text("0")

    def end(self) -> None:
        if (self.folder / "pid").exists():
            process = int((self.folder / "pid").read_text())
            arguments = Path(f"/proc/{process}/cmdline")
            if arguments.exists() and str(self.folder) in arguments.read_text():
                os.kill(process, signal.SIGKILL)
            (self.folder / "pid").unlink()
        if Path("/run/netns", self.namespace).exists():
            run("ip", "netns", "delete", self.namespace)
        for group in (root / self.namespace for root in cgroup_roots()):
            wait(
                f"{group} is empty",
                lambda group=group: not group.exists() or not run("find", group, "-depth", "-type", "d", "-delete"),
                60,
            )


class Lab:
    def __init__(self, folder: Path, count: int) -> None:
        self.folder = folder
        self.switch = "adopt-" + hashlib.sha256(bytes(folder)).hexdigest()[:6]
        self.machines = [Machine(self, number + 1) for number in range(count)]

    def boot(self, program: Path, reference: str) -> None:
        if (self.folder / "bin/kubeadm").is_symlink():
            shutil.rmtree(self.folder)
        (self.folder / "bin").mkdir(parents=True)
        found = {name: Path(shutil.which(name, path=reference) or f"no {name} in {reference}") for name in PROGRAMS}
        for name, path in found.items():
            (self.folder / "bin" / name).symlink_to(path.resolve(strict=True))
        shutil.copy(program, self.folder / "bin/tern")
        run(
            "sh",
            "-ec",
            f"""ip netns add {self.switch}; ip -n {self.switch} link add br0 up type bridge
            ip -n {self.switch} address add 10.77.0.1/24 dev br0""",
        )
        for machine in self.machines:
            machine.boot({"/usr", *(str(path.resolve().parents[1]) for path in found.values())})

    def end(self) -> None:
        for machine in self.machines:
            machine.end()
            machine.disk.discard()
        if Path("/run/netns", self.switch).exists():
            run("ip", "netns", "delete", self.switch)
