# The targets that people type. `make help` lists them.
.PHONY: help up down build install deb tarball test test-vm test-install test-compose test-upgrade lint format flags sim chaos chaos-check bench fuzz
.DEFAULT_GOAL := help
SEED ?= 1
COUNT ?= 1
WEATHER ?= mixed
FUZZ ?= 50
WHAT ?=
RUNS ?= 5
KILLS ?= 30
UPSTREAM ?=
SWIFT_FLAGS := -c release
PREFIX ?= /usr/local
DESTDIR ?=
PROGRAM ?= .build/release/tern
# The commit that the program reports. A tree without git can name it: make TERN_BUILD="COMMIT SECONDS archive".
export TERN_BUILD := $(shell sh Sources/tern/Scripts/stamp.sh)
# Installs missing headers. Where that fails, the compiler may still find them in another place.
headers = { sh Sources/tern/Scripts/packages.sh compile || echo "building without these packages"; }
# Quiet but for errors; what does not build is not run.
quietly = @$(headers) && mkdir -p .build && { swift build $(SWIFT_FLAGS) $(1) > .build/make.log 2>&1 \
	|| { grep -E 'error:' .build/make.log || tail -n 20 .build/make.log; exit 1; }; }

# Packages are made from the release program, unless PROGRAM names another one.
program = $(if $(filter .build/release/tern,$(PROGRAM)),$(call quietly,--product tern))

help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 10

up: ## build and start three masters and two workers on this machine; repeat to repair
	@sh Sources/tern/Scripts/up.sh

down: ## remove the cluster and its data; installed packages stay
	@sh Sources/tern/Scripts/down.sh

build: ## build every program; installs missing headers
	@$(headers)
	swift build $(SWIFT_FLAGS)

install: ## install the built program with units and documents: PREFIX=/usr/local DESTDIR=
	@PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' PROGRAM='$(PROGRAM)' sh packaging/install.sh

deb: ## make a package for Debian and Ubuntu in .build/package
	$(program)
	@PROGRAM='$(PROGRAM)' sh packaging/deb.sh

tarball: ## make an archive for /usr/local in .build/package
	$(program)
	@PROGRAM='$(PROGRAM)' sh packaging/tarball.sh

test: ## build everything and run every test
	@sh Sources/tern/Scripts/test.sh

test-vm: ## try the cluster on a kernel with cgroup v2 and systemd, in a virtual machine; needs make build
	@sh Tests/VM/run.sh

test-install: ## install the package on three bare Debian machines, or on one: WHAT="debian13 ufw"; needs make build
	@sh Tests/Install/run.sh $(WHAT)

test-compose: ## start the cluster of docker-compose.yml with an engine of its own; needs make build
	@PROGRAM='$(PROGRAM)' sh Tests/Compose/run.sh

test-upgrade: ## upgrade a cluster of the oldest supported build under load; compiles that build once
	@sh Tests/Released/upgrade.sh

lint: ## check the format
	swift format lint --strict --recursive Sources Tests chaos bench Package.swift

format: ## format the code in place
	swift format --in-place --recursive Sources Tests chaos bench Package.swift

flags: ## write docs/flags.md from the help texts
	$(call quietly,--build-tests)
	UPDATE=1 swift test $(SWIFT_FLAGS) --skip-build --disable-testable-imports --filter 'HelpTests/.*the page of flags'

sim: ## simulate the store: SEED=n COUNT=n WEATHER=name; or a whole cluster: CLUSTER=1 SEED=n COUNT=n ROUNDS=n
ifeq ($(CLUSTER),1)
	$(call quietly,--product tern-sim)
	.build/release/tern-sim --seed $(SEED) --count $(COUNT) $(addprefix --rounds ,$(ROUNDS))
else
	$(call quietly,--product tern)
	.build/release/tern sim --seed $(SEED) --count $(COUNT) --weather $(WEATHER)
endif

chaos: ## faults of every kind while clients work, 10 minutes; needs `make up`: HOURS=n SEED=n FAULTS="kill pause@worker ..."
	@ls /usr/lib/*/faketime/libfaketimeMT.so.1 >/dev/null 2>&1 || { echo "installing faketime, for clocks that are wrong"; \
		apt-get install -y -q --no-install-recommends --no-remove faketime >/dev/null || true; }
	$(call quietly,--product chaos)
	.build/release/chaos --faults $(or $(FAULTS),all) --workloads all --scale-seconds 60 --report .build/chaos.html \
		$(if $(HOURS),--hours $(HOURS),--minutes 10) $(if $(filter file,$(origin SEED)),,--seed $(SEED))

chaos-check: ## plant known mistakes in a debug build: chaos must find each
	swift build --product tern
	swift build --product chaos
	sh chaos/check.sh

bench: ## compare the store with etcd on this machine, 10 minutes: WHAT="puts failover ...", all, api, scale, objects or overload, RUNS=n KILLS=n
ifeq ($(WHAT),workers)
	@/usr/bin/python3 -c 'import grpc' 2>/dev/null || (echo "installing python3-grpcio" && apt-get install -y -q \
		--no-install-recommends --no-remove python3-grpcio)
	$(call quietly,--product tern)
	/usr/bin/python3 bench/workers.py .build/release/tern
else ifeq ($(WHAT),definitions)
	$(call quietly,--product tern)
	python3 bench/definitions.py .build/release/tern
else ifeq ($(WHAT),api)
	$(call quietly,--product tern)
	$(call quietly,--product bench)
	.build/release/bench api $(ROWS) --runs $(RUNS) --tern .build/release/tern $(addprefix --tern ,$(BESIDE)) \
		$(addprefix --upstream ,$(UPSTREAM)) $(addprefix --url ,$(URL)) $(addprefix --ca ,$(CA)) \
		$(addprefix --pid ,$(PIDS)) $(OPTIONS)
else ifeq ($(WHAT),scale)
	$(call quietly,--product tern)
	$(call quietly,--product bench)
	.build/release/bench scale $(addprefix --nodes ,$(NODES)) $(addprefix --pods ,$(PODS)) $(OPTIONS)
else ifneq ($(filter objects overload,$(WHAT)),)
	$(call quietly,--product tern)
	$(call quietly,--product bench)
	.build/release/bench $(WHAT) $(OPTIONS)
else ifeq ($(WHAT),workloads)
	@command -v etcd >/dev/null || (echo "installing etcd-server" && apt-get install -y -q \
		--no-install-recommends --no-remove etcd-server)
	$(call quietly,--product tern)
	python3 bench/workloads.py .build/release/tern --upstream '$(UPSTREAM)'
else
	@command -v etcd >/dev/null || (echo "installing etcd-server to compare with" && apt-get install -y -q \
		--no-install-recommends --no-remove etcd-server)
	$(call quietly,--product tern)
	$(call quietly,--product bench)
	.build/release/bench $(WHAT) --runs $(RUNS) --kills $(KILLS)
endif

fuzz: ## long runs of the seeded mutators: FUZZ=n times what make test does
	$(call quietly,--build-tests)
	TIMES=$(FUZZ) swift test $(SWIFT_FLAGS) --skip-build --no-parallel --disable-testable-imports --filter FuzzTests
