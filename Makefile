# Requires Go, Node with npm, gcc and make. Other tools are pinned in tools/ and installed into .bin
# on demand. Only test-integration installs system packages.

BIN       := $(CURDIR)/.bin
CONDA     := $(BIN)/conda
WEB       := gateway/web
WEB_DEPS  := $(WEB)/node_modules/.package-lock.json
BUF       := tools/node_modules/.bin/buf
BUF_DEPS  := tools/node_modules/.package-lock.json
MODULES   := . sdk test tools/image
PLATFORMS := linux/amd64 linux/arm64 darwin/arm64
VERSION   := $(shell git describe --tags --always --dirty 2>/dev/null || echo unversioned)
IMAGE     := triflow
LDFLAGS   := -s -w -X main.version=$(VERSION)
PLUGINS   := $(addprefix $(BIN)/protoc-gen-,go go-grpc connect-go grpc-gateway openapiv3) $(BIN)/openapiv3-merge
GO_TOOLS  := $(PLUGINS) $(BIN)/gofumpt $(BIN)/gotestsum $(BIN)/gotype

# Tests and linters use Go's defaults, and so share their build cache with a plain "go test". Binaries and tools use STATIC_GO.
STATIC_GO   := $(CURDIR)/tools/static-go
export PATH := $(CONDA)/bin:$(BIN):$(PATH)

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##### Build and run

.PHONY: run
run: ## Run all services with the demo shop (DATA=dir keeps the data)
	@echo '[1/3] Building the web UI. The first time, this installs its npm packages, and takes up to a minute.'
	@$(MAKE) --silent web
	@echo '[2/3] Compiling Triflow. The first time, this downloads its Go modules, and takes 3 to 6 minutes on two cores.'
	@start=$$(date +%s); $(MAKE) --silent --old-file=web build && \
		echo "[3/3] Compiled in $$(($$(date +%s) - start)) s. Starting Triflow with the demo shop; Ctrl-C stops it."
	@exec $(BIN)/triflow all --demo $(if $(DATA),--data "$(DATA)")

.PHONY: run-cluster
run-cluster: conda-packages chserver build ## Run replicated services on Consul, Redis and ClickHouse, with the demo shop
	@$(MAKE) --no-print-directory apt-packages APT_PACKAGES=redis-server
	go -C test build -o $(BIN)/cluster ./harness/cluster
	@exec $(BIN)/cluster

.PHONY: kube
kube: conda-packages ## Run a local Kubernetes control plane and print its kubeconfig paths
	go -C test build -o $(BIN)/kube ./harness/kube
	@exec $(BIN)/kube

.PHONY: lab
lab: lab-tools ## Run a real application with faults, and feed Triflow or record it (APP=name RECORD=dir ENDPOINT=host:port EVENTS=regexp QUICK=1)
	$(STATIC_GO) -C test build -o $(BIN)/run-lab ./lab
	@exec $(BIN)/run-lab -app "$(APP)" -record "$(RECORD)" -endpoint "$(ENDPOINT)" -events '$(value EVENTS)' $(if $(QUICK),-quick)

.PHONY: build
build: web ## Build .bin/triflow with the web UI embedded
	$(STATIC_GO) build -tags web -ldflags '$(LDFLAGS)' -o $(BIN)/triflow ./cmd/triflow

.PHONY: build-virtualclock
build-virtualclock: ## Build .bin/triflow-virtualclock, whose timers take no time, for replays
	$(STATIC_GO) build -tags virtualclock -ldflags '-s -w' -o $(BIN)/triflow-virtualclock ./cmd/triflow

.PHONY: web
web: $(WEB_DEPS) ## Build the web UI
	npm --prefix $(WEB) run --silent build -- --logLevel warn

# binaries PLATFORMS returns the paths of the release binaries.
binaries = $(addprefix dist/triflow-$(VERSION)-,$(subst /,-,$(1)))

dist/triflow-$(VERSION)-%: web
	GOOS=$(firstword $(subst -, ,$*)) GOARCH=$(lastword $(subst -, ,$*)) $(STATIC_GO) build -tags web -ldflags '$(LDFLAGS)' -o $@ ./cmd/triflow

RELEASE := dist/release

# The archives have fixed owners and times, so that the same commit gives the same checksums.
TAR = tar --sort=name --owner=0 --group=0 --numeric-owner --mtime=@$$(git log -1 --format=%ct)

# cyclonedx-gomod v1.10.0 writes the platform of its environment into the package URLs, instead of the platform of the binary.
# Its license detection is off, because some results are wrong. See test/upstream/cyclonedx-gomod-*.sh.
.PHONY: release
release: $(call binaries,$(PLATFORMS)) image chart $(BIN)/cyclonedx-gomod ## Build archives, SBOMs, the image, the chart and checksums into dist/release (needs GNU tar and helm; publishes nothing)
	rm -rf $(RELEASE) dist/archive && mkdir -p $(RELEASE)
	tools/release/web-sbom.sh $(CHART_VERSION) >$(RELEASE)/triflow-$(VERSION)-web.cdx.json
	@set -e; for binary in $(call binaries,$(PLATFORMS)); do \
		name=$${binary#dist/}; dir=dist/archive/$$name; echo "archive $$name"; \
		mkdir -p $$dir/examples; \
		cp $$binary $$dir/triflow; \
		cp -R LICENSE tools/release/README.md dist/licenses $$dir; \
		cp -R test/lab/recordings/flowable $$dir/examples; \
		$(TAR) -C dist/archive -czf $(RELEASE)/$$name.tar.gz $$name; \
		platform=$${name#triflow-$(VERSION)-}; \
		GOOS=$${platform%-*} GOARCH=$${platform#*-} $(BIN)/cyclonedx-gomod bin -json -std -noserial -notimestamp -version $(VERSION) -output $(RELEASE)/$$name.cdx.json $$binary; \
	done
	$(TAR) -C dist/image -cf $(RELEASE)/triflow-$(VERSION)-image.oci.tar .
	cp dist/triflow-$(CHART_VERSION).tgz $(RELEASE)
	cd $(RELEASE) && sha256sum triflow-* >SHA256SUMS

.PHONY: licenses
licenses: web $(BIN)/go-licenses ## Collect the licenses of everything in the binaries into dist/licenses
	tools/release/licenses.sh dist/licenses $(PLATFORMS)

.PHONY: image
image: $(call binaries,$(filter linux/%,$(PLATFORMS))) licenses ## Build the multi-architecture image into dist/, without Docker (IMAGE=registry/name PUSH=1)
	@rm -rf dist/image
	$(STATIC_GO) -C tools/image run . $(if $(PUSH),-push,-layout $(CURDIR)/dist/image -archive $(CURDIR)/dist/image.tar) \
		-licenses $(CURDIR)/dist/licenses -source '$(SOURCE)' $(IMAGE):$(VERSION) $(abspath $(filter dist/%,$^))

# Helm requires a semantic version, which a commit without a tag does not have.
CHART_VERSION := $(if $(filter v%,$(VERSION)),$(VERSION:v%=%),0.0.0-g$(VERSION))
.PHONY: chart
chart: ## Package the Helm chart into dist/, with IMAGE as its default image (PUSH=1 pushes it to IMAGE/charts)
	@rm -rf dist/chart && mkdir -p dist && cp -R deploy/helm/triflow dist/chart
	sed 's|^  repository: ""|  repository: "$(IMAGE)"|' deploy/helm/triflow/values.yaml > dist/chart/values.yaml
	helm package dist/chart --version $(CHART_VERSION) --app-version $(VERSION) --destination dist
	$(if $(PUSH),helm push dist/triflow-$(CHART_VERSION).tgz oci://$(IMAGE)/charts)

.PHONY: generate
generate: $(PLUGINS) $(BUF_DEPS) $(WEB_DEPS) ## Regenerate protobuf code, OpenAPI and docs/reference
	rm -rf proto/gen $(WEB)/src/gen
	$(BUF) generate
	tools/openapi.sh >gateway/openapi/triflow.json
	go run ./cmd/triflow docs docs/reference

# golangci FLAGS lints the workspace and tools/image.
golangci = $(BIN)/golangci-lint run $(1) ./... ./sdk/... ./test/... && cd tools/image && GOWORK=off $(BIN)/golangci-lint run $(1) ./...

.PHONY: format
format: $(BIN)/gofumpt $(BIN)/golangci-lint $(WEB_DEPS) ## Format Go and TypeScript code
	$(call golangci,--enable-only wsl_v5 --fix)
	$(BIN)/gofumpt -w .
	npm --prefix $(WEB) run format

.PHONY: tidy
tidy: ## Run go mod tidy in each module
	@for m in $(MODULES); do GOWORK=off go -C $$m mod tidy || exit 1; done

.PHONY: clean
clean: ## Remove build output but keep installed tools
	rm -rf dist $(WEB)/dist $(BIN)/triflow $(BIN)/triflow-virtualclock $(BIN)/triflow-previous $(BIN)/generated $(BIN)/pages

##### Tests

# gotestsum ends its output with a list of the skipped and failed tests of all modules.
GO_TEST := TRIFLOW_TEST_BINARY=$(BIN)/triflow RACE=$(RACE) \
	$(BIN)/gotestsum --format-hide-empty-pkg --raw-command -- tools/go-test.sh

.PHONY: test
test: test-web test-go ## Run the unit tests, and one incident, crash and failover end to end (RACE=1 enables the race detector)

.PHONY: test-full
test-full: test replay test-system test-race test-integration ## Run make test and all long suites

.PHONY: test-web
test-web: $(BIN)/test-web.passed ## Run only the web UI part of make test

# Like the Go tests, these tests run again only if their inputs change. The directories show deletions.
$(BIN)/test-web.passed: $(WEB_DEPS) $(wildcard $(WEB)/*.*) $(shell find $(WEB)/src proto/triflow)
	npm --prefix $(WEB) test
	@mkdir -p $(@D) && touch $@

.PHONY: test-go
test-go: build $(BIN)/gotestsum ## Run only the Go part of make test
	$(GO_TEST) unit

# With -short, property tests run a fifth of RAPID_CHECKS cases. "make test" runs 100.
.PHONY: test-race
test-race: $(BIN)/gotestsum ## Run the short unit tests of concurrent packages under the race detector
	RAPID_CHECKS=20 RAPID_SEED=1 $(GO_TEST) race

# The priority does not affect a virtual clock, so tests on the real clock can run beside a replay.
.PHONY: replay
replay: build-virtualclock ## Replay the reports, recordings and scenarios, and print what changed (CASES=regexp; UPDATE=1 accepts it)
	GOGC=400 go -C test run -exec 'nice -n 19' ./replay -cases '$(value CASES)' $(if $(UPDATE),-update)

.PHONY: test-system
test-system: conda-packages chserver build $(BIN)/gotestsum ## Run the short tests of real processes, including isolation, masking and the safety of plans
	$(GO_TEST) system

.PHONY: test-integration
test-integration: apt-packages conda-packages chserver lab-tools build $(BUF_DEPS) $(BIN)/gotestsum ## Run ClickHouse, Consul, Redis, Kubernetes, browser, lab, tutorial, crash, consensus and model tests (PACKAGES=./test/soak)
	$(GO_TEST) integration $(PACKAGES)

.PHONY: test-upgrade
test-upgrade: build ## Upgrade separate services from an earlier commit during a fault (FROM=commit)
	@test -n "$(FROM)" || { echo 'FROM must be a commit or a tag' >&2; exit 2; }
	rm -rf $(BIN)/previous && mkdir -p $(BIN)/previous && git archive $(FROM) | tar -x -C $(BIN)/previous
	$(STATIC_GO) -C $(BIN)/previous build -buildvcs=false -o $(BIN)/triflow-previous ./cmd/triflow
	rm -rf $(BIN)/previous
	TRIFLOW_TEST_BINARY=$(BIN)/triflow TRIFLOW_TEST_PREVIOUS_BINARY=$(BIN)/triflow-previous go -C test test -count=1 -v -run RollingUpgrade ./system

# The programs of a node that test-integration does not need.
NODE          := $(BIN)/node
NODE_PACKAGES := coredns=1.8.4 kubernetes-node=1.34.3
.PHONY: test-node
test-node: conda-packages ## Run Kubernetes faults on a real kubelet, with the chart and with deploy/k8s (as root; SCENARIOS=regexp HARMLESS=30m UPDATE=1)
	@$(MAKE) --no-print-directory apt-packages APT_PACKAGES='conntrack containerd curl iptables jq openssl python3 redis-server runc ip:iproute2 /usr/lib/cni/bridge:containernetworking-plugins'
	@$(MAKE) --no-print-directory image IMAGE=triflow VERSION=node PLATFORMS=linux/amd64
	test -x $(NODE)/bin/coredns || micromamba create -y -q -p $(NODE) -c conda-forge $(NODE_PACKAGES)
	gcc -static -o $(NODE)/bin/pause test/node/testdata/pause.c
	$(STATIC_GO) -C test build -o $(NODE)/bin/app ./node/app
	go -C test test -c -o $(NODE)/bin/node.test ./node
	PATH="$(NODE)/bin:$$PATH" test/node/run.sh dist/image.tar node.test -test.v -test.timeout=90m -test.parallel=100 \
		-test.run='^Test(OnNode|SeparateServices)$$/^($(or $(SCENARIOS),.*))$$' -harmless=$(or $(HARMLESS),30m) $(if $(UPDATE),-update)

.PHONY: check-models
check-models: apt-packages ## Model-check formal/ with Spin (also part of test-integration)
	formal/check.sh

SOAK  ?= 10m
KILLS ?= 200
SEEDS ?= 500
.PHONY: soak
soak: ## Run tests with random seeds, then long overload and crash tests (SOAK=10m KILLS=200 SEEDS=500)
	go clean -testcache
	RAPID_SEED=0 $(MAKE) test-go
	TRIFLOW_TEST_WEEK=1 go test -count=1 -timeout 60m -run TestGeneratedWeek ./services/diagnosis
	TRIFLOW_WAL_TEST_EVERY_BIT=1 TRIFLOW_WAL_TEST_KILLS=$(KILLS) go test -count=1 -timeout 60m ./pkg/storage/wal
	TRIFLOW_TEST_SOAK=$(SOAK) TRIFLOW_TEST_KILLS=$(KILLS) go -C test test -count=1 -v -timeout 120m ./soak
	TRIFLOW_TEST_SEEDS=$(SEEDS) go -C test test -count=1 -v -timeout 120m ./consensus

FAULTS   ?= .
CLUSTERS ?= 1
.PHONY: chaos
chaos: conda-packages chserver build ## Inject faults into a replicated cluster and print the results for docs/reliability.md (as root; FAULTS=regexp CLUSTERS=1)
	@$(MAKE) --no-print-directory apt-packages APT_PACKAGES='redis-server ip:iproute2 nft:nftables'
	TRIFLOW_TEST_CHAOS='$(FAULTS)' TRIFLOW_TEST_BINARY=$(BIN)/triflow go -C test test -count=1 -v -parallel $(CLUSTERS) -timeout 60m ./chaos

# Go fuzzes one target at a time and saves failing inputs in testdata; commit them with the fix.
# Minimization is capped because its default, one minute per input, would use most of FUZZTIME.
FUZZTIME ?= 1m
.PHONY: fuzz
fuzz: ## Run each fuzz target for FUZZTIME=1m
	@failed=; \
	for target in $$(git grep -o '^func Fuzz[[:alnum:]_]*' -- '*_test.go' | sed 's/:func /:/'); do \
		dir=$$(dirname "$${target%%:*}") name=$${target##*:}; echo "fuzz $$dir $$name"; \
		go -C "$$dir" test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x -parallel 1 . || failed="$$failed $$dir:$$name"; \
	done; \
	test -z "$$failed" || { echo "failed:$$failed"; exit 1; }

.PHONY: bench
bench: build ## Run benchmarks and update docs/benchmarks.md (ONLY=ingestion|sampling|assembly|sdk|system|fleet|interfaces|recording|search, COLLECTOR=path, BASELINE=path)
	go -C test run ./bench $(if $(ONLY),-only $(ONLY)) $(if $(COLLECTOR),-collector "$(abspath $(COLLECTOR))") \
		$(if $(BASELINE),-baseline "$(abspath $(BASELINE))") -out ../docs/benchmarks.md

.PHONY: format-fixture
format-fixture: build chserver ## Write the fixtures of the current format that later versions must open (Linux)
	format=$$(sed -n 's/^\tCurrent = //p' pkg/storage/format/format.go) PATH="$(BIN):$$PATH" TRIFLOW_TEST_BINARY=$(BIN)/triflow \
		unshare --user --map-root-user --uts sh -ec 'hostname localhost; \
		go -C test test ./system -count=1 -run TestWriteComparedFixture -write-compared-fixture $$format; \
		go -C test test ./system -count=1 -run TestWriteComparedFixture -write-compared-fixture $$format-clickhouse; \
		go -C test test ./system -count=1 -run TestOpensStoredFormats -write-format-fixture'

.PHONY: bench-compare
bench-compare: build ## Compare CPU per span with another triflow binary (BASELINE=path)
	@test -x "$(BASELINE)" || { echo 'BASELINE must be the path of a triflow binary'; exit 1; }
	go -C test run ./bench -baseline "$(abspath $(BASELINE))" -duration 5s -rate 100000

.PHONY: eval
eval: build build-virtualclock ## Score diagnosis on the recordings of the testbed (DATA=dir adds data sets, UPDATE=1 writes docs/reference/accuracy-report.md)
	go -C test run ./eval -binary $(BIN)/triflow -virtual-binary $(BIN)/triflow-virtualclock $(if $(DATA),-data "$(abspath $(DATA))") $(if $(UPDATE),-update)

.PHONY: fit
fit: ## Fit the weights of the ranking to the table of features, and score each application with weights from the others
	go -C test run ./fit

.PHONY: fit-table
fit-table: build-virtualclock ## Like fit, but first compute the table from the recordings (DATA=dir adds recordings)
	go -C test run ./fit -pages $(BIN)/pages $(if $(DATA),-data "$(abspath $(DATA))")

RECORDINGS := $(wildcard test/lab/recordings/*)
.PHONY: eval-model
eval-model: build ## Score a language model on the first pages of recordings (DIR=dir URL=url MODEL=name KEY_FILE=file RECORDINGS=dirs)
	@test -n "$(DIR)" || { echo "DIR is required" >&2; exit 2; }
	$(STATIC_GO) -C test run ./eval/opinion --binary $(BIN)/triflow --dir "$(abspath $(DIR))" \
		--model-url "$(URL)" --model-name "$(MODEL)" --model-key-file "$(abspath $(KEY_FILE))" --model-timeout 10m \
		$(if $(wildcard $(DIR)/key.json),,$(abspath $(RECORDINGS)))

##### Static checks

.PHONY: lint
lint: lint-go lint-proto lint-web lint-workflows check-generated check-tidy check-breaking check-darwin ## Run linters and check generated code, go.mod and API compatibility

.PHONY: lint-go
lint-go: $(BIN)/gofumpt $(BIN)/golangci-lint
	@gofumpt -l $(MODULES) | (! grep .) || { echo 'files are not formatted: run make format'; exit 1; }
	$(call golangci)

.PHONY: lint-proto
lint-proto: $(BUF_DEPS)
	$(BUF) lint

.PHONY: lint-web
lint-web: $(WEB_DEPS)
	npm --prefix $(WEB) run typecheck
	npm --prefix $(WEB) run lint

.PHONY: lint-workflows
lint-workflows: $(BIN)/actionlint
	$(BIN)/actionlint .github/workflows/*.yaml

# Generates into a scratch directory, so that the check does not modify the working tree.
.PHONY: check-generated
check-generated: $(PLUGINS) $(BUF_DEPS) $(WEB_DEPS)
	@rm -rf $(BIN)/generated
	$(BUF) generate --output $(BIN)/generated
	@mkdir -p $(BIN)/generated/gateway/openapi
	tools/openapi.sh >$(BIN)/generated/gateway/openapi/triflow.json
	@for d in proto/gen $(WEB)/src/gen gateway/openapi/triflow.json; do \
		diff -r -q $(BIN)/generated/$$d $$d || { echo 'generated code is out of date: run make generate'; exit 1; }; \
	done

.PHONY: check-tidy
check-tidy:
	@for m in $(MODULES); do GOWORK=off go -C $$m mod tidy -diff || { echo "$$m/go.mod is not tidy: run make tidy"; exit 1; }; done

.PHONY: check-breaking
check-breaking: $(BUF_DEPS)
	tools/check-breaking.sh $(FROM)

# Type-checks the platform-specific code from source, which is much faster than cross-compiling it.
.PHONY: check-darwin
check-darwin: $(BIN)/gotype
	GOROOT=$$(go env GOROOT) CGO_ENABLED=0 GOOS=darwin GOARCH=arm64 gotype -c source pkg/storage/wal

##### Tools and test prerequisites

.PHONY: tools
tools: $(GO_TOOLS) $(BIN)/actionlint $(BIN)/golangci-lint $(BUF_DEPS) $(WEB_DEPS) ## Install the pinned development tools

$(GO_TOOLS): tools/go.mod tools/go.sum
	$(STATIC_GO) -C tools build -o $@ $$(GOWORK=off go -C tools list tool | grep '/$(@F)$$')
	@touch $@

$(BIN)/actionlint: tools/actionlint/go.mod tools/actionlint/go.sum
	$(STATIC_GO) -C tools/actionlint build -o $@ tool
	@touch $@

$(BIN)/golangci-lint: tools/golangci/go.mod tools/golangci/go.sum
	$(STATIC_GO) -C tools/golangci build -o $@ tool
	@touch $@

$(BIN)/cyclonedx-gomod $(BIN)/go-licenses: tools/release/go.mod tools/release/go.sum
	$(STATIC_GO) -C tools/release build -o $@ $$(GOWORK=off go -C tools/release list tool | grep '/$(@F)')
	@touch $@

.PHONY: otelcol
otelcol: $(BIN)/otelcol ## Build .bin/otelcol, a minimal OpenTelemetry Collector for the tutorials and tests

$(BIN)/otelcol: $(wildcard tools/otelcol/*)
	$(STATIC_GO) -C tools/otelcol build -tags remove_all_sd -ldflags '-s -w' -o $@ .
	@touch $@

.PHONY: lab-tools
lab-tools: otelcol $(BIN)/toxiproxy-server $(BIN)/postgres_exporter $(BIN)/redis_exporter

$(BIN)/toxiproxy-server: tools/lab/go.mod tools/lab/go.sum
	$(STATIC_GO) -C tools/lab build -o $@ github.com/Shopify/toxiproxy/v2/cmd/server
	@touch $@

$(BIN)/%_exporter: tools/lab/go.mod tools/lab/go.sum
	$(STATIC_GO) -C tools/lab build -o $@ $$(GOWORK=off go -C tools/lab list tool | grep '/$(@F)$$')
	@touch $@

%/node_modules/.package-lock.json: %/package-lock.json
	npm --prefix $* ci --no-audit --no-fund
	@touch $@

# The next three targets only warn if they cannot install something. The tests that need it then fail
# in CI and are skipped elsewhere (see internal/testing/testenv).

# Each entry is a package name, or program:package if the two differ.
APT_PACKAGES := chromium curl jq prometheus prometheus-alertmanager redis-server spin victoria-metrics ip:iproute2 nft:nftables mkfs.ext4:e2fsprogs \
	protoc:protobuf-compiler grpc_python_plugin:protobuf-compiler-grpc
.PHONY: apt-packages
apt-packages:
	@missing=; for p in $(APT_PACKAGES); do command -v $${p%:*} >/dev/null || missing="$$missing $${p#*:}"; done; \
	test -z "$$missing" && exit 0; \
	install="apt-get install -y --no-install-recommends fonts-dejavu-core$$missing"; \
	test "$$(id -u)" = 0 && apt-get update -q && DEBIAN_FRONTEND=noninteractive $$install || \
		echo "warning: packages are missing; run: sudo $$install"

# Debian 12 lacks these packages or has versions that are too old.
CONDA_PACKAGES := consul=1.7.3 etcd=3.4.16 jaeger-all-in-one=1.31.0 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 kubernetes-server=1.34.3 tilt=0.36.3
.PHONY: conda-packages
conda-packages:
	@grep -qsxF '$(CONDA_PACKAGES)' $(CONDA)/installed && exit 0; \
	rm -rf $(CONDA); \
	micromamba create -y -q -p $(CONDA) -c conda-forge $(CONDA_PACKAGES) && echo '$(CONDA_PACKAGES)' >$(CONDA)/installed || \
		echo 'warning: could not install with micromamba: $(CONDA_PACKAGES)'

# The ClickHouse engine as a library, behind an HTTP server. The library is built for linux/amd64.
.PHONY: chserver
chserver:
	@$(MAKE) --no-print-directory $(BIN)/chserver || \
		echo 'warning: could not build chserver; set TRIFLOW_TEST_CLICKHOUSE to the URL of a ClickHouse server'

$(BIN)/chserver: test/harness/chserver/node_modules/.package-lock.json $(wildcard test/harness/chserver/*.go)
	CGO_ENABLED=1 go -C test build -o $@ ./harness/chserver
	ln -f test/harness/chserver/node_modules/@chdb/lib-linux-x64-gnu/libchdb.so $(BIN)/libchdb.so
	@touch $@

.PHONY: consul-source
consul-source: ## Build a newer Consul from source, for use through TRIFLOW_CONSUL (optional)
	$(STATIC_GO) -C tools/consul build -o $(BIN)/consul-source tool
	@echo 'To test against it, run: TRIFLOW_CONSUL=$(BIN)/consul-source make test-integration'
