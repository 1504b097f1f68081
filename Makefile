# The two commands of the README, and what keeps them honest.
#
#   make run    build dui and watch three nodes find each other; ^C ends it
#   make handover  beside make run: two replicas of a job; Enter kills the one that leads
#   make check  formatting, lints, licences and quick unit tests: for every edit
#   make test   unit tests, simulators and real nodes on loopback; needs only Rust and a C compiler
#   make test-all  everything a change must pass; needs root and Docker, and installs the rest
#   make deploy-test  more of what runs in containers, about 35 minutes
#   make compat  compare with each release, and upgrade from it; COMPAT=surface runs one part
#   make release-check  the long tests that a release repeats; goes on after an interruption
#   make soak   the long tests, for many hours; SOAK=store runs one, SOAK=list names them
#   make bench  the benchmarks; BENCH=members runs one, BENCH=list names them
#   make results  put the results of the latest runs into bench/results and the documents
#   make fuzz   throw bytes at the codec, the peer, HTTP, DNS, secrets and their files, log records and etcd's snapshots, FUZZ_SECONDS each (60)
#   make dist   all packages, in target/dist; make tarball, make deb and make image build one; ARCH=aarch64 for ARM
#   make install  an optimised binary into ~/.cargo/bin
#   make docs-site  the documents as a site, in target/docs-site

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := run
.PHONY: run check test test-all release-check install fuzz fmt clippy deny heavy alone binary network health contract neighbours go python docker docs tools static image image-files deb tarball dist manifests stripped deploy-test docs-site pages \
	mistakes loopback beside-heavy beside-stories copies copies-ui health-contract ui lint harness checker compat soak bench results

FUZZ_SECONDS ?= 60
# The processor of the static binary and of the packages: x86_64 or aarch64.
MACHINE := $(shell uname -m)
ARCH := $(MACHINE)
STATIC_TARGET := $(ARCH)-unknown-linux-gnu
# RUSTFLAGS replaces the flags of .cargo/config.toml, so the flag for entropy is here too.
# Without the directory of this user's crates, two machines build the same binary.
CRATES := $(or $(CARGO_HOME),$(HOME)/.cargo)/registry/src
STATIC_FLAGS := -C target-feature=+crt-static -C relocation-model=static --cfg getrandom_backend="linux_getrandom" \
	--remap-path-prefix=$(CRATES)=crates

# Only tests need the crates that Cargo.toml optimises. A profile cannot undo that, but a flag can.
run:
	@cargo run -p dui-cli --no-default-features --profile quick \
		--config 'target."cfg(unix)".rustflags=["-Copt-level=0"]' -- up

# Two replicas of a job, beside `make run` and with its binary.
.PHONY: handover
handover:
	@PATH="$${CARGO_TARGET_DIR:-target}/quick:$$PATH" examples/handover.sh

install:
	@RUSTFLAGS='$(STATIC_FLAGS)' cargo install --locked --path crates/cli --profile local \
		--target $(MACHINE)-unknown-linux-gnu

# Needs neither root nor Docker.
check: fmt deny clippy
	@xtask/nextest run --workspace --profile check

# The steps use --workspace even for one crate. With -p, dependencies get other features,
# and cargo builds them again. Includes `tidy`, the rules that no compiler checks (see xtask).
test:
	@xtask/nextest run --workspace -E 'not (group(heavy) | group(alone))'
	@cargo test --quiet --workspace --doc

# Tests with real nodes mostly wait. So they run at the same time as the other builds,
# which get only the processor time that the tests do not use.
test-all: tools manifests fmt lint harness test
	@$(AT_ONCE) heavy loopback health-contract beside-heavy
	@$(AT_ONCE) alone network copies-ui docker beside-stories
	@$(IN_TURN) neighbours

# These steps must not wait for the lock of cargo to learn that their binaries are built.
SUBMAKE = $(MAKE) --no-print-directory --old-file=binary
AT_ONCE = $(SUBMAKE) --old-file=stripped --jobs --output-sync=target
IN_TURN = $(SUBMAKE) --jobs=1

beside-heavy:
	@nice -n 19 $(IN_TURN) stripped

# `deny` comes first, so that `alone` gets the lock of cargo before the builds do.
beside-stories:
	@nice -n 19 $(IN_TURN) deny clippy mistakes docs

health-contract:
	@$(IN_TURN) health contract

copies-ui:
	@$(IN_TURN) copies ui

# These steps use ports of the host.
loopback:
	@$(IN_TURN) go python pages

# The files in deploy and the manifests of the crates, without Docker and without a cluster.
manifests: tools
	@python3 -m tests.deploy.files
	@python3 -m tests.packages.manifests

fmt:
	@cargo fmt --all --check

# Python, shell and JavaScript.
lint: tools
	@python3 -m xtask.lint
	@"$${CARGO_TARGET_DIR:-target}/python/bin/ruff" format --quiet --no-cache --check tests/compat tests/robustness \
		--exclude disk_errors.py,linearizable.py,repeat.py,tests/robustness/rolling.py

# The harness itself, and whether the programs of `bench` and `soak` can start.
harness: tools
	@python3 -m unittest --quiet $(wildcard tests/harness/test_*.py)

clippy:
	@cargo clippy --quiet --workspace --all-targets -- -D warnings
	@cargo clippy --quiet -p dui --no-default-features -- -D warnings
	@cargo clippy --quiet --workspace --no-default-features --bin dui -- -D warnings
	@cargo clippy --quiet --workspace --features dui-sim/bugs,dui-groups/simulation --profile test \
		--test bugs --bin dui-sim --bin dui-groups -- -D warnings

# Required here and in `make test-all`: two seconds, and five more to install it once,
# since it comes as a binary.
deny:
	@xtask/deny

# The Rust tests that `make test` leaves out. .config/nextest.toml lists them.
heavy alone:
	@xtask/nextest run --workspace -E 'group($@)'

# Nodes make mistakes on purpose, which the simulator has to find. Groups of managers in
# virtual time need a build of their own.
mistakes:
	@xtask/nextest run --workspace --features dui-sim/bugs --test bugs
	@xtask/nextest run --workspace --features dui-groups/simulation --bin dui-groups

# Builds the programs of `test`, and the binary for the tests below.
binary:
	@cargo test --quiet --workspace --no-run

# Hosts in namespaces.
network: binary
	@python3 -m tests.network.stories
	@python3 -m tests.network.identity
	@python3 -m tests.network.doctor
	@python3 -m tests.network.space
	@python3 -m tests.network.watches
	@python3 -m tests.network.rights
	@python3 -m tests.network.limits
	@python3 -m tests.joining.stories
	@python3 -m tests.etcd.authority
	@python3 -m tests.etcd.moving
	@python3 -m tests.etcd.same_answers
	@python3 -m tests.services.stories
	@python3 -m tests.services.key_stories

# Half-dead links and hosts, and the verdict.
health: binary
	@python3 -m tests.health.stories

# The contract of locks and followers, against the command, an embedded node and each client.
contract: binary
	@python3 -m tests.contract.stories

# Busy clients, which fill the machine.
neighbours: binary
	@python3 -m tests.neighbours.stories

# The dashboard in Chromium, behind nginx, and in Firefox.
ui: binary
	@python3 -m tests.ui.stories
	@python3 -m tests.ui.anywhere

# Mistakes that are taken back. Managers with the files of a release, with damaged files, and with copies of their files.
copies: binary
	@python3 -m tests.entries.stories
	@python3 -m tests.compat.stories
	@python3 -m tests.robustness.stories
	@python3 -m tests.robustness.copies

checker:
	@cargo build --quiet --workspace --bin dui-linearizability

compat: tools binary checker
	@python3 -m tests.harness.runner soak $(or $(COMPAT),compat/)

# Tests that otherwise take the debug build get the binary of the packages too, except for a node with a wrong clock.
release-check: tools binary checker image
	@DUI_BIN="$$(realpath "$(PACKED)")" python3 -m tests.harness.runner release

# A program that needs the release binary or the image builds it.
soak: tools $(if $(filter list,$(SOAK)),,binary checker)
	@python3 -m tests.harness.runner soak $(SOAK)

bench: tools
	@python3 -m tests.harness.runner bench $(BENCH)

results:
	@python3 -m bench.report

# The Go client against real nodes. It has no dependencies, so nothing is fetched.
go: binary
	@cd clients/go; export GOPROXY=off GOFLAGS=-mod=mod; \
	unformatted="$$(gofmt -l . ../../tests/contract/go)"; test -z "$$unformatted" || { echo "gofmt: $$unformatted"; exit 1; }; \
	(cd ../../tests/contract/go; go vet); go vet ./...; go test -race -count=1 ./...

# The Python client: its packages, then their types and their tests against real nodes.
python: binary
	@export CARGO_TARGET_DIR="$$(realpath "$${CARGO_TARGET_DIR:-target}")" PYTHONDONTWRITEBYTECODE=1; \
	env="$$CARGO_TARGET_DIR/python"; bin="$$env/bin"; cd clients/python; \
	"$$bin/ruff" format --quiet --no-cache --check .; \
	rm -rf "$$env/dist"; "$$bin/python" -m build --quiet --no-isolation --outdir "$$env/dist"; \
	"$$bin/pip" install --quiet --disable-pip-version-check --no-deps --force-reinstall "$$env"/dist/*.whl; \
	"$$bin/mypy" --cache-dir "$$env/mypy" src examples tests/typed.py; "$$bin/pytest" --quiet

# Every command of the README and the pages in docs.
pages: binary
	@python3 -m tests.docs.manual
	@python3 -m tests.docs.commands

# A static binary of the profile of tests. A release build would take longer than the
# stories of containers, and their results do not depend on it.
STRIPPED = $${CARGO_TARGET_DIR:-target}/debug/dui-stripped
stripped: binary
	@xtask/static-test-binary "$(STRIPPED)"

docker: stripped
	@python3 -m tests.docker.stories "$(STRIPPED)"
	@python3 -m tests.deploy.stack "$(STRIPPED)"

# What takes longer: pods, as a kubelet runs them; a service of systemd; three hosts
# with a Swarm. Needs debootstrap. DUI_BIN selects another static binary.
DEPLOYED = $(or $(DUI_BIN),$(STRIPPED))
deploy-test: $(if $(DUI_BIN),,stripped)
	@python3 -m tests.deploy.stack "$(DEPLOYED)" Stack Operations
	@python3 -m tests.deploy.kubelet "$(DEPLOYED)"
	@python3 -m tests.deploy.systemd "$(DEPLOYED)"
	@python3 -m tests.deploy.swarm "$(DEPLOYED)"
	@python3 -m tests.deploy.protected "$(DEPLOYED)"

docs:
	@RUSTDOCFLAGS="-D warnings" cargo doc --quiet --workspace --no-deps --bin dui
	@RUSTDOCFLAGS="-D warnings" cargo doc --quiet --workspace --no-deps

# The documents as a site. mdBook is installed at the first call.
docs-site:
	@mdbook --version 2>/dev/null | grep -q 'v0\.5\.' || cargo install --locked --version '^0.5.4' mdbook
	@mdbook build --dest-dir "$${CARGO_TARGET_DIR:-target}/docs-site" docs

# Does nothing, quietly, where everything is there.
tools:
	@xtask/tools

# Without SOURCE_DATE_EPOCH, the C code of the allocator records the time of its build.
static:
	@cross=$$(xtask/cross '$(ARCH)'); export DUI_COMMIT="$${DUI_COMMIT:-$$(xtask/commit)}"; \
	SOURCE_DATE_EPOCH=0 RUSTFLAGS='$(STATIC_FLAGS)'" $$cross" cargo build --release --target $(STATIC_TARGET) -p dui-cli

PACKED = $${CARGO_TARGET_DIR:-target}/$(STATIC_TARGET)/release/dui
dist: tools static
	@xtask/dist "$(PACKED)" prune tarball deb image chart wheel sbom

tarball deb image image-files: static
	@xtask/dist "$(PACKED)" $@

fuzz:
	@cargo fuzz --version >/dev/null 2>&1 || cargo install --locked cargo-fuzz
	@for target in codec peer http authority files readback snapshot dns ticket; do \
		mkdir -p fuzz/corpus/$$target; \
		RUSTC_BOOTSTRAP=1 cargo fuzz run $$target fuzz/corpus/$$target $$(ls -d fuzz/seeds/$$target 2>/dev/null) -- -max_total_time=$(FUZZ_SECONDS) -timeout=10; \
	done
