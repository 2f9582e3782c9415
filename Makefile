# Commands for users and developers. `make help` lists them.
#
# All commands of the group "Use Seedbed" take INSTANCE=name, so that one computer can run several seed clusters. docs/guides/instances.md explains
# the other variables.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

INSTANCE ?= $(or $(SEEDBED_INSTANCE),default)
SEEDBED := $(or $(CARGO_TARGET_DIR),target)/debug/kubectl-seedbed
UP_FLAGS = $(if $(MACHINES),--machines $(MACHINES)) $(if $(LIBVIRT),--libvirt $(LIBVIRT)) $(if $(PACK),--pack '$(PACK)') $(foreach release,$(RELEASES),--release $(release)) $(foreach release,$(PRELOAD),--preload-images $(release))

# $(call enabled,NAME) is empty unless the variable says yes. To make itself, every text is true, also "0".
YES := 1 y yes true on Y YES Yes TRUE True ON
NO := 0 n no false off N NO No FALSE False OFF
enabled = $(if $(filter-out $(YES) $(NO),$($1))$(word 2,$($1)),$(error $1: found "$($1)", expected 1 or 0),$(filter $(YES),$($1)))

ON_INTERRUPT := trap 'echo "interrupted: run the same command again, it continues with the missing steps" >&2' INT

.PHONY: help
help: ## Show this list
	@awk -F ':.*## ' '/^##@ / {printf "\n%s:\n", substr($$0, 5)} \
	  /^[a-z0-9-]+:.*## / {printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# scripts/install takes a second, so it runs only if one of these tests fails.
HAS_COMPILERS := command -v cargo >/dev/null && [[ $$(cc -print-file-name=Scrt1.o 2>/dev/null) = /* ]]
HAS_HEADERS := pkg-config --atleast-version=10 libvirt 2>/dev/null
INSTALL = $(HAS_COMPILERS) && $(HAS_HEADERS) || scripts/install --build-only

# For the targets that compile only crates without libvirt.
.PHONY: compilers
compilers:
	@$(HAS_COMPILERS) || scripts/install --build-only

.PHONY: build-packages
build-packages:
	@$(INSTALL)

# The first `make up` gets all packages before the long build. Later, the plugin does that, because it knows the settings of an instance.
HAS_RUN = $(wildcard $(SEEDBED) $(or $(SEEDBED_STATE),/var/lib/seedbed)/$(INSTANCE))
FIRST_MACHINES = $(if $(filter none,$(or $(LIBVIRT),$(SEEDBED_LIBVIRT))),none,$(or $(MACHINES),$(SEEDBED_MACHINES),any))
ifeq ($(HAS_RUN),)
up: INSTALL = scripts/install --sudo --machines $(FIRST_MACHINES) $(if $(PACK)$(SEEDBED_PACK),--no-images)
endif

# Builds the kubectl plugin, which installs and builds everything else. scripts/build compiles the dependencies of the whole workspace,
# so it needs libvirt's headers.
.PHONY: cli
cli: build-packages
	@$(ON_INTERRUPT); scripts/build kubectl-seedbed >/dev/null

##@ Use Seedbed

.PHONY: up
# Every step prints the time since make started.
up: export SEEDBED_STARTED := $(shell date +%s)
up: export SEEDBED_CHECKOUT := $(CURDIR)
up: cli ## Start a seed cluster and create the sample cluster (MACHINES=kvm|container|emulated RELEASES='v1.35.4 …')
	@$(ON_INTERRUPT); $(SEEDBED) --instance $(INSTANCE) up $(UP_FLAGS)

.PHONY: down
down: cli ## Delete all clusters and everything that `make up` started (FORCE=1: do not wait for the operator)
	@$(SEEDBED) --instance $(INSTANCE) down $(if $(call enabled,FORCE),--force)

.PHONY: stop
stop: cli ## Shut down all nodes and stop the seed cluster, keeping all data (FORCE=1: power the nodes off at once)
	@$(SEEDBED) --instance $(INSTANCE) stop $(if $(call enabled,FORCE),--force)

.PHONY: start
start: cli ## Start the seed cluster and all nodes again after `make stop` or a reboot
	@$(SEEDBED) --instance $(INSTANCE) start

.PHONY: shell
shell: cli ## Open a shell in which kubectl, virsh and curl can reach all clusters
	@$(SEEDBED) --instance $(INSTANCE) shell

export CMD
.PHONY: run
run: cli ## Run one command in the environment of `make shell` (CMD='kubectl get nodes')
	@if [ -z "$$CMD" ]; then echo "usage: make run CMD='kubectl get nodes'" >&2; exit 2; fi
	@$(SEEDBED) --instance $(INSTANCE) run "$$CMD"

.PHONY: status
status: cli ## Show the running processes and the state of the clusters
	@$(SEEDBED) --instance $(INSTANCE) status

.PHONY: clean-cache
clean-cache: ## Delete the cache of downloaded and built binaries and images
	@scripts/clean-cache

.PHONY: dist
dist: ## Build the .deb, the tarball and the packed release in target/dist (DIST_URL=where you will publish them)
	@hack/dist $(if $(DIST_URL),--url '$(DIST_URL)')

##@ Test changes

.PHONY: check
check: ## Run the linters and all tests that need neither root nor a cluster (about 5 minutes after the build)
	@hack/test --check

.PHONY: test
test: ## Run all checks and tests that CI runs (about 25 minutes after the build)
	@hack/test

.PHONY: e2e
e2e: ## Run the end-to-end tests, which take hours (SUITES='simulation containers tutorial commands snapshots networks team install fresh takeover emulated')
	@$(if $(value CASE),hack/test --case "$$CASE",hack/e2e $(SUITES))

.PHONY: e2e-oldest
e2e-oldest: ## Run the end-to-end cases that have failed, have no result, or have the oldest one (MINUTES=30)
	@hack/test --oldest "$${MINUTES:-30}"

.PHONY: e2e-list
e2e-list: build-packages ## List the end-to-end cases; make e2e CASE='PART OF A NAME' runs one of them
	@hack/test --list

.PHONY: e2e-upgrade
e2e-upgrade: ## Test all outcomes of an upgrade on container machines (NEXT=v1.36.3)
	@hack/test --upgrade

.PHONY: e2e-host
e2e-host: ## Install and use the package on an emulated Debian 13 laptop (hours)
	@hack/e2e-host

.PHONY: e2e-kvm
e2e-kvm: ## Install and test the package on this computer, with KVM and the Internet (STEPS='quick-start snapshot upgrade cilium calico longhorn cases')
	@tests/kvm $(STEPS)

.PHONY: conformance
conformance: build-packages ## Run Kubernetes' conformance tests on container machines (run it as root; FOCUS=regular expression CNI=cilium)
	@cargo build --quiet --locked --package seedbed-cli --package seedbed-operator
	@tests/conformance/run

.PHONY: conformance-storage
conformance-storage: build-packages ## Run Kubernetes' external storage tests for seedbed-csi (run it as root; CLASS=seedbed-shared FOCUS=regular expression)
	@cargo build --quiet --locked --package seedbed-cli --package seedbed-operator --package seedbed-csi
	@STORAGE="$${CLASS:-seedbed}" tests/conformance/run

SEEDS ?= 1000
FROM ?= 0
IN_SIM := --quiet --locked --profile sim --package seedbed-simulation
SIMULATE := $(or $(CARGO_TARGET_DIR),target)/sim/seedbed-sim
.PHONY: simulate
simulate: compilers ## Run the operator in a simulation with injected faults (SEEDS=1000 FROM=0, or FROM=7 VERBOSE=1 for one run)
	@cargo build $(IN_SIM) --bin seedbed-sim
	@$(SIMULATE) $(if $(call enabled,VERBOSE),one $(FROM) --script --log --operator-log,run --seeds $(SEEDS) --from $(FROM))

# Builds the programs that simulate and simulation-test run.
.PHONY: simulator
simulator: compilers
	@cargo build $(IN_SIM) --bin seedbed-sim --tests

.PHONY: simulation-test
simulation-test: compilers ## Run the simulation's scenarios: crash matrix, upgrade matrix, regressions (QUICK=1: only a sample of each matrix)
	@cargo test $(IN_SIM) --no-fail-fast --tests -- $(if $(call enabled,QUICK),,--include-ignored) $(if $(SKIP),--skip '$(SKIP)')

.PHONY: mutation-test
mutation-test: compilers ## Enable known bugs one by one, and check that the simulation finds each
	@hack/mutation-test

.PHONY: fmt
fmt: ## Format the source code
	@cargo fmt --all

.PHONY: lint
lint: build-packages ## Check formatting, style, layers and import cycles, and run clippy
	@cargo fmt --all --check
	@hack/check-layers
	@hack/check-cycles
	@hack/check-style
	@cargo clippy --workspace --all-targets --locked -- -D warnings

.PHONY: generate
generate: compilers ## Update the generated CRDs, reference pages and charts
	@cargo run --quiet --locked --package seedbed-crds --bin crdgen
	@cargo run --quiet --locked --package seedbed-crds --bin docgen
	@cargo run --quiet --locked --package seedbed-guest-jobs --example timing_profiles
	@cargo test --quiet --locked --package seedbed-tests --test e2e -- --generate-table
	@hack/charts
	@SEEDBED_GENERATE=1 cargo test --quiet --locked --package seedbed-cli --bin kubectl-seedbed args::reference >/dev/null

.PHONY: docs
docs: ## Build the documentation as a site in target/docs (needs mdBook)
	@command -v mdbook >/dev/null || { echo "mdbook is not installed: run cargo install --locked mdbook" >&2; exit 1; }
	@mdbook build docs

##@ Measure

.PHONY: bench-create
bench-create: build-packages ## Measure how long creating a cluster takes, with Seedbed and by hand
	@hack/bench-create

.PHONY: bench-upgrade
bench-upgrade: build-packages ## Measure how long an upgrade and its rollback take, with Seedbed and by hand (NEXT=v1.36.3)
	@hack/bench-upgrade

.PHONY: bench-snapshot
bench-snapshot: build-packages ## Measure how long a snapshot, a restore, a clone and a wake-up take, compared with a new cluster (MACHINES=emulated|kvm: with and without memory)
	@hack/test --case 'benchmark: $(if $(filter emulated kvm,$(MACHINES)),restore and wake with,create, restore, clone and wake)'

.PHONY: bench-volumes
bench-volumes: build-packages ## Measure the volumes of seedbed-csi, compared with those of local-path-provisioner
	@hack/test --case 'benchmark: volumes'

export CLUSTERS WORKERS
.PHONY: bench-scale
bench-scale: build-packages ## Measure the operator with many clusters on simulated hosts (CLUSTERS=1000 WORKERS=0)
	@hack/bench-scale

export CLAIMS OPTIMIZE
.PHONY: bench-claims
bench-claims: build-packages ## Measure how long a claim waits for its kubeconfig, on simulated hosts and with real clusters (CLAIMS=200)
	@hack/bench-claims
	@hack/test --case 'benchmark: claims of real clusters'

.PHONY: bench
bench: compilers ## Measure the planner and the rendering of kubeadm's configuration
	@cargo bench --quiet --locked --package seedbed-benchmarks --bench planner --bench rendering
