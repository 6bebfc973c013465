# One image for masters and workers. The first stage compiles Tern, unless `make build` has already done so.
ARG SWIFT=6.3.1

FROM swift:${SWIFT}-bookworm AS build
WORKDIR /tern
COPY scripts/needs.txt scripts/packages.sh scripts/
RUN sh scripts/packages.sh compile
COPY . .
ARG RELEASE=
RUN sh scripts/image-programs.sh /programs

FROM debian:12-slim
COPY scripts/needs.txt scripts/packages.sh /usr/local/share/tern/
RUN sh /usr/local/share/tern/packages.sh image && rm -rf /var/lib/apt/lists/*
COPY --from=build /programs/ /usr/local/bin/
ENTRYPOINT ["/usr/local/bin/tern"]
