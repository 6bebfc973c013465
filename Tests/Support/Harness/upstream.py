"""What etcd and kube-apiserver need in order to start. The paths are relative to the folder in which they run."""

from collections.abc import Iterable
from pathlib import Path

from .api import kubeconfig
from .commands import Commands

CERTIFICATE, KEY = "certificate.pem", "key.pem"
KEY_FLAGS = (
    f"--tls-cert-file={CERTIFICATE}", f"--tls-private-key-file={KEY}",
    f"--service-account-key-file={KEY}", f"--service-account-signing-key-file={KEY}")
TOKEN_FLAG = "--token-auth-file=tokens.csv"


def make_certificate(folder: Path, subject: str, addresses: Iterable[str]) -> None:
    """One certificate is the authority, the server's and a client's."""
    names = ",".join(f"IP:{address}" for address in addresses)
    Commands(folder).run(
        "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", subject,
        "-addext", f"subjectAltName={names}", "-keyout", KEY, "-out", CERTIFICATE)


def make_administrator(folder: Path, server: str, token: str) -> None:
    """Writes the file of `TOKEN_FLAG`, and the kubeconfig `config`."""
    (folder / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    (folder / "config").write_text(kubeconfig(server, folder / CERTIFICATE, {"token": token}))


def member_flags(name: str, client: str, peers: dict[str, str]) -> list[str]:
    """For etcd and `tern kv`. `client` is the member's URL for clients, and `peers` has every member's for peers."""
    return [
        f"--name={name}", f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peers[name]}", f"--initial-advertise-peer-urls={peers[name]}",
        "--initial-cluster=" + ",".join(f"{member}={url}" for member, url in peers.items())]
