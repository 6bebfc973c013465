# The targets that people type. `make help` lists them.
.PHONY: help up down build install deb tarball check test test-all test-long test-vm test-install test-readme test-compose test-upgrade test-adopt test-health test-example test-arm64 lint format flags sim chaos chaos-check bench soak fuzz twin
.DEFAULT_GOAL := help
SEED ?= 1
COUNT ?= 1
WEATHER ?= mixed
FUZZ ?= 50
WHAT ?=
RUNS ?= 5
KILLS ?= 30
UPSTREAM ?=
PREFIX ?= /usr/local
DESTDIR ?=
# Only from the command line: the environment often has a variable of this name.
ARCH :=
$(if $(filter-out arm64 $(if $(filter aarch64,$(shell uname -m)),,amd64),$(ARCH)),$(error ARCH=$(ARCH) cannot be built on this machine))
is_cross := $(and $(filter arm64,$(ARCH)),$(filter-out aarch64,$(shell uname -m)))
built := .build/$(if $(is_cross),arm64/)release/tern
PROGRAM ?= $(built)
# The commit that the program reports. A tree without git can name it: make TERN_BUILD="COMMIT SECONDS archive".
export TERN_BUILD := $(shell sh scripts/stamp.sh)
# Installs missing headers. Where that fails, the compiler may still find them in another place.
headers = { sh scripts/packages.sh compile || echo "building without these packages"; }
# The quick build serves the daily targets, unless RELEASE=1. Packages and benchmarks always use the release build.
kind := $(if $(filter 1,$(RELEASE)),release,quick)
programs := .build/$(if $(filter 1,$(RELEASE)),release,debug)
daily = @$(headers) && sh scripts/compile.sh .build/make.log $(kind) $(1)
# The release build, quiet but for errors; what does not build is not run.
quietly = @$(headers) && mkdir -p .build && { sh $(if $(is_cross),packaging/arm64/build.sh,scripts/build.sh release) $(1) > .build/make.log 2>&1 \
	|| { grep -E 'error:' .build/make.log || tail -n 20 .build/make.log; sh scripts/compiler.sh; exit 1; }; }

# Packages are made from the release program, unless PROGRAM names another one.
program = $(if $(filter $(built),$(PROGRAM)),$(call quietly,--product $(1)))
run_tests = .build/release/ternPackageTests.xctest --testing-library swift-testing
# The scripts read these from the environment, so that a filter may contain quotes.
export FILTER REPEAT RELEASE

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 10

up: ## build and start three masters, and two workers if root can; repeat to repair: RELEASE=1 OPTIONS="--workers 3"
	@sh scripts/up.sh $(OPTIONS)

down: ## remove the cluster and its data; installed packages stay
	@sh scripts/down.sh

build: ## the release build of every program; installs missing headers
	@$(headers)
	sh scripts/build.sh release || { sh scripts/compiler.sh; exit 1; }

install: ## install the built program with units and documents: PREFIX=/usr/local DESTDIR=
	@PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' PROGRAM='$(PROGRAM)' sh packaging/install.sh

deb: ## make a package for Debian and Ubuntu in .build/package: ARCH=arm64 cross-compiles
	$(call program,tern)
	$(call program,tern-store-sim)
	@PROGRAM='$(PROGRAM)' sh packaging/deb.sh

tarball: ## make an archive for /usr/local in .build/package; takes ARCH too
	$(call program,tern)
	$(call program,tern-store-sim)
	@PROGRAM='$(PROGRAM)' sh packaging/tarball.sh

check: ## the daily loop, without root: lint what changed, run the tests of pure code; FILTER=regex runs any
	@sh scripts/check.sh

test: ## test every module and a fail-over, without root; or the tests of FILTER=regex
	@sh scripts/test.sh

test-all: ## every test and the lint; needs root, and installs servers and clients: RELEASE=1 FILTER=regex
	@sh scripts/test.sh all

test-long: ## all seeds of the simulations, and the tests with servers 30 times under load: REPEAT=n FILTER=regex WHAT="seeds load model twin health adopt"
	@sh scripts/test-long.sh $(WHAT)

test-vm: ## try the cluster on a kernel with cgroup v2 and systemd, in a virtual machine; needs make build
	@sh Tests/System/vm/run.sh

test-install: ## install the package on three bare Debian machines, or on one: WHAT="debian13 ufw"; or WHAT=survival, fencing, fleet, reboot, routine (RUNS=n), rented, manual, year or plug; needs make build
	@sh Tests/System/install/run.sh $(WHAT)

test-readme: ## run the README's commands in a bare Debian system; needs root: WHAT="root user" LEND="PATH ..." BUILT=1
	@sh Tests/System/readme/run.sh $(WHAT)

test-compose: ## start the cluster of docker-compose.yml with an engine of its own; it compiles Tern unless make build has
	@PROGRAM='$(PROGRAM)' sh Tests/System/compose/run.sh

test-upgrade: ## upgrade a cluster of the oldest supported build under load; compiles that build once
	@sh Tests/System/upgrade/run.sh

test-adopt: ## adopt a kubeadm cluster of three machines and give it back; needs root: SEED=n OPTIONS=--help
	$(call program,tern)
	@sh Tests/System/adopt/run.sh --program '$(PROGRAM)' $(OPTIONS)

test-example: ## tern test must find the bugs of the example operator, and pass the mended one: SEED=n COUNT=seeds
	$(call daily,--product tern)
	@sh Tests/System/example/run.sh $(programs)/tern $(COUNT) $(SEED)

test-health: ## cause each fault of a list, and check that every signal of health shows it; needs root: WHAT="hung-disk ..." OPTIONS=--help
	$(call daily,--product tern)
	@sh scripts/packages.sh health
	@python3 -B -m Tests.System.health --program $(programs)/tern $(OPTIONS) $(WHAT)

.PHONY: test-encryption
test-encryption: ## switch the encryption of pod traffic on and off under load, with faults in between; needs root: FAMILIES=IPv6
	$(call daily,--product tern)
	@sh scripts/packages.sh encryption
	@sh Tests/System/encryption/encryption.sh $(programs)/tern

.PHONY: test-verdict
test-verdict: ## score the verdict on generated faults, 30 s each; needs root: FAULTS=100 SEED=n PROGRAM=path OPTIONS=--help
ifeq ($(origin PROGRAM),file)
	$(call daily,--product tern)
endif
	@sh scripts/packages.sh verdict
	@python3 -B -m Tests.System.verdict --program '$(if $(filter file,$(origin PROGRAM)),$(programs)/tern,$(PROGRAM))' \
		$(addprefix --faults ,$(FAULTS)) $(if $(filter file,$(origin SEED)),,--seed $(SEED)) $(OPTIONS)

.PHONY: test-tutorial test-reach pictures
test-tutorial: ## run the commands of the tutorial or of PAGE=operate/ingress.md, and compare their output with the page; needs root: OPTIONS=--update
	$(call daily,--product tern)
	@sh scripts/packages.sh build
	@$(if $(PAGE),sh scripts/clients.sh .build/tools)
	@tools=$$(sh scripts/kubectl.sh "$$PWD/.build/tools") && PATH="$$tools:$$PWD/.build/tools:$$PATH" \
		python3 -B -m Tests.System.tutorial --program $(programs)/tern $(addprefix --page ,$(PAGE)) $(OPTIONS)

test-reach: ## try the manual's load balancers and firewall rules; needs root: WHAT="haproxy nginx doctor firewall"
	$(call daily,--product tern)
	@sh scripts/packages.sh reach
	@tools=$$(sh scripts/kubectl.sh "$$PWD/.build/tools") && PATH="$$tools:$$PATH:/usr/sbin" \
		python3 -B -m Tests.System.reach --program $(programs)/tern $(WHAT)

pictures: ## make the manual's pictures again; needs root and chromium: WHAT="architecture modules fencing drill dashboard"
	$(call daily,--product tern)
	@sh scripts/packages.sh build
	@python3 -B -m scripts.pictures --program $(programs)/tern $(WHAT)

test-arm64: ## cross-compile, and test on emulated processors; needs root: WHAT="tests masters machine"
	$(call program,tern)
	@PROGRAM='$(PROGRAM)' sh Tests/System/arm64/run.sh $(WHAT)

# scripts/release/plan.py finds the test targets by their names, and reads in their help which take a seed or a cluster.
.PHONY: test-release
test-release: ## run every test target on the release build, or go on with that; needs root: WHAT="sim fuzz" SEED=n E2E=path IMAGES="path ..."
	@sh scripts/packages.sh runner
	@python3 -B -u -m scripts.release $(WHAT) $(if $(filter file,$(origin SEED)),,--seed $(SEED)) \
		$(if $(E2E),--e2e '$(E2E)') $(addprefix --image ,$(IMAGES))

lint: ## check the format of Swift, and shell and Python with ShellCheck, Ruff and mypy
	@sh scripts/lint.sh

format: ## format the code in place
	swift format --in-place --recursive Sources Tests chaos bench Package.swift

flags: ## write docs/reference/flags.md from the help texts
	UPDATE=1 sh scripts/test.sh --filter 'HelpTests/.*the page of flags'

sim: ## simulate the store: SEED=n COUNT=n WEATHER=name; or a whole cluster: CLUSTER=1 SEED=n COUNT=n ROUNDS=n
ifeq ($(CLUSTER),1)
	$(call daily,--product tern-sim)
	$(programs)/tern-sim --seed $(SEED) --count $(COUNT) $(addprefix --rounds ,$(ROUNDS))
else
	$(call daily,--product tern)
	$(call daily,--product tern-store-sim)
	$(programs)/tern sim --seed $(SEED) --count $(COUNT) --weather $(WEATHER)
endif

twin: ## send the same random actions to Tern and Kubernetes, and print what differs: WHAT=node SEED=n STEPS=n OPTIONS=--help
	$(call program,tern)
	@sh Tests/System/twin/run.sh --program '$(PROGRAM)' $(if $(filter file,$(origin SEED)),,--seed $(SEED)) \
		$(addprefix --steps ,$(STEPS)) $(addprefix --mode ,$(WHAT)) $(OPTIONS)

chaos: ## faults of every kind while clients work, then outages of workers, 20 minutes; needs `make up`: HOURS=n SEED=n FAULTS="kill pause@worker ..." OUTAGES=n
	@sh scripts/packages.sh chaos || echo "going on without faults of clocks"
	$(call daily,--product tern)
	$(call daily,--product chaos)
	python3 -B -m Tests.Support.standing --program $(programs)/tern --outages '$(or $(OUTAGES),$(if $(FAULTS),0,8))' \
		$(if $(filter file,$(origin SEED)),,--seed $(SEED)) -- \
		$(programs)/chaos --faults $(or $(FAULTS),all) --workloads all --scale-seconds 60 --report .build/chaos.html \
		$(if $(HOURS),--hours $(HOURS),--minutes 10) $(if $(filter file,$(origin SEED)),,--seed $(SEED))

chaos-check: ## plant known mistakes in a copy of the quick build: chaos must find each
	sh scripts/compile.sh .build/make.log quick --product chaos
	TERN_PLANT_MISTAKES=1 sh scripts/compile.sh .build/make.log quick --product tern
	install -D -t .build/planted .build/debug/tern .build/debug/chaos
	sh scripts/compile.sh .build/make.log quick --product tern
	sh chaos/check.sh

soak: ## repeat each sort of churn and fail if memory, descriptors, threads, metrics or disk grow, 20 minutes; needs root: MINUTES=n CHURNS="exec pods ..."
	$(call quietly,--product tern)
	python3 -B -m bench.soak .build/release/tern $(addprefix --minutes ,$(MINUTES)) $(if $(CHURNS),--churns $(CHURNS))

bench: ## compare the store with etcd on this machine, 10 minutes: WHAT="puts failover ...", all, api, ha, scale, objects or overload, RUNS=n KILLS=n
ifeq ($(WHAT),workers)
	@sh scripts/packages.sh drivers
	$(call quietly,--product tern)
	/usr/bin/python3 -B -m bench.workers .build/release/tern
else ifeq ($(WHAT),definitions)
	$(call quietly,--product tern)
	python3 -B -m bench.definitions .build/release/tern
else ifeq ($(WHAT),ha)
	@sh scripts/packages.sh ha
	$(call quietly,--product tern)
	python3 -B -m bench.ha .build/release/tern --upstream '$(UPSTREAM)' $(if $(filter file,$(origin KILLS)),,--count $(KILLS)) $(OPTIONS)
else ifeq ($(WHAT),encryption)
	@sh scripts/packages.sh encryption
	$(call quietly,--product tern)
	python3 -B -m bench.encryption .build/release/tern $(OPTIONS)
else ifeq ($(WHAT),idle)
	$(call quietly,--product tern)
	python3 -B -m bench.idle .build/release/tern $(OPTIONS)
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
	@sh scripts/packages.sh etcd
	$(call quietly,--product tern)
	python3 -B -m bench.workloads .build/release/tern --upstream '$(UPSTREAM)'
else
	@sh scripts/packages.sh etcd
	$(call quietly,--product tern)
	$(call quietly,--product bench)
	.build/release/bench $(WHAT) --runs $(RUNS) --kills $(KILLS)
endif

fuzz: ## long runs of the seeded mutators: FUZZ=n times what make test does, from SEED=n on
	$(call quietly,--build-tests)
	TIMES=$(FUZZ) $(run_tests) --no-parallel --filter FuzzTests
	TIMES=$(FUZZ) RELEASE=1 sh scripts/test.sh all --filter 'objects that grow'
