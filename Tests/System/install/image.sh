#!/bin/sh
# Writes an image archive to $1 as `docker save` would: example.com/hello:1 answers HTTP on port 8080 with its host's name.
# IMAGE and START name another image, and the program with which it starts. ADD names a further program for /bin, which may
# need the C library's loader but no library. FILES names files and folders that keep their paths. BUSYBOX and
# ARCHITECTURE make an image for another processor.
set -eu
image=${IMAGE:-example.com/hello:1} start=${START:-'["/bin/start"]'}
stage=$(mktemp -d); trap 'rm -rf "$stage"' EXIT INT TERM
sh "$(dirname "$0")/../../Support/Tools/busybox.sh" "$stage/layer" ${FILES:+links}
if [ -n "${ADD:-}" ]; then
  cp "$ADD" "$stage/layer/bin/"
  [ ! -e /lib64/ld-linux-x86-64.so.2 ] || cp --parents /lib64/ld-linux-x86-64.so.2 "$stage/layer"
fi
if [ -n "${FILES:-}" ]; then
  cp -rL --parents $FILES "$stage/layer"
  install -d -m 1777 "$stage/layer/tmp" "$stage/layer/etc"
  echo 'app:x:999:999::/tmp:/bin/sh' >"$stage/layer/etc/passwd"
fi
cat >"$stage/layer/bin/start" <<'SCRIPT'
#!/bin/busybox sh
/bin/busybox mkdir /www; /bin/busybox hostname >/www/index.html
exec /bin/busybox httpd -f -p 8080 -h /www
SCRIPT
chmod 755 "$stage/layer/bin/start"
tar -C "$stage/layer" --owner=0 --group=0 -cf "$stage/layer.tar" .
digest=$(sha256sum <"$stage/layer.tar" | cut -d' ' -f1)
cat >"$stage/config.json" <<JSON
{"architecture": "${ARCHITECTURE:-$(dpkg --print-architecture)}", "os": "linux", "config": {"Entrypoint": $start},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]}}
JSON
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$image\"], \"Layers\": [\"layer.tar\"]}]" >"$stage/manifest.json"
tar -C "$stage" -cf "$1" manifest.json config.json layer.tar
