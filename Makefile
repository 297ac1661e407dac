# Recipes run the Node.js in node_modules/.bin (see dev/install.sh), directly or through an npm script.
stamp := node_modules/.package-lock.json
# Puts that Node.js first for a program that starts other tools.
pinned = PATH="$$PWD/node_modules/.bin:$$PATH"

# The data directory of `make run`, and the ports of the first node.
DIR ?= .quorate
CLIENT_PORT ?= 4001
PEER_PORT ?= 5001

# Use the Compose plugin if it is installed, or else the standalone program.
compose = $(ports) $(shell docker compose version >/dev/null 2>&1 && echo docker compose || echo docker-compose)
compose += --project-name $(project)
project = $(or $(COMPOSE_PROJECT_NAME),$(shell sed -n 's/^COMPOSE_PROJECT_NAME=//p' .env | tail -n 1),quorate)
# Compose files have no arithmetic, so each node's port is computed here.
ports = CLIENT_PORT=$(CLIENT_PORT) $(shell for n in 2 3 4 5; do echo CLIENT_PORT_$$n=$$(($(CLIENT_PORT) + n - 1)); done)
five_nodes = --file docker-compose.yml --file docker-compose.grow.yml
is_grown = $(shell docker volume inspect $(project)_n5 >/dev/null 2>&1 && echo yes)

# kill-leader and start control `make run` if it is running or DIR is set, or else the containers.
processes = node_modules/.bin/node dev/local-cluster/send-command.ts $(DIR)
containers = sh dev/local-cluster/containers.sh $(project)
is_dir_set = $(filter-out file,$(origin DIR))
cluster = $(if $(or $(is_dir_set),$(shell $(processes) hello >/dev/null 2>&1 && echo yes)),$(processes),$(containers))

# Keep a nested make from printing its directory.
MAKEFLAGS += --no-print-directory

.DEFAULT_GOAL := help
.PHONY: help install run start kill-leader add-node remove-node up down grow shrink quick check test test-slow test-docker test-e2e test-oldest test-cluster test-full coverage format build release release-check audit clean sim sim-liveness sim-archive chaos soak drills power fuzz model mutants bench screenshots proto site site-preview npm docker force

##@ Setup

help: ## List the targets
	@awk -F ':.*## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

install: $(stamp) ## Install the pinned dependencies if they are missing or outdated

# npm writes the stamp even if it leaves a folder without a Node.js that runs.
force_without_node = $(shell $(1)/node_modules/.bin/node --version >/dev/null 2>&1 || echo force)

$(stamp): package-lock.json dev/pinned-node/package-lock.json $(call force_without_node,.) | npm
	@sh dev/install.sh all
	@touch $@

npm:
	@command -v npm >/dev/null || { echo "npm is missing: install Node.js 20 or later"; exit 1; }

##@ Local cluster

run: $(stamp) ## Run three nodes on ports 4001 to 4003 until Ctrl-C, keeping their data. For TLS: CERTS=certs
	@node_modules/.bin/node dev/local-cluster/run.ts $(DIR) $(CLIENT_PORT) $(PEER_PORT) $(CERTS)

kill-leader: ## Kill the leader of `make run` or `make up` with kill -9
	@$(cluster) kill-leader

# npm sets NODE to the path of Node.js, which is not the name of a node.
start: ## Restart the stopped nodes of `make run` or `make up`, or one node: make start NODE=n1
	@$(cluster) start "$(if $(findstring /,$(value NODE)),,$$NODE)"

add-node: $(stamp) ## Add a node to the cluster of `make run`
	@$(processes) add-node

remove-node: $(stamp) ## Remove a node from the cluster of `make run`: make remove-node NODE=n3
	@$(processes) remove-node "$$NODE"

##@ Cluster in containers

# One service is built first, so that the others find its layers in the cache. Docker's classic
# builder would otherwise run every step for all of them at once.
up: docker ## Run three nodes in containers on ports 4001 to 4003
	@$(compose) build n1
	@$(compose) $(if $(is_grown),$(five_nodes)) up --build --detach || \
	{ echo "If a port is in use, stop make run, or choose others: make up CLIENT_PORT=6001"; exit 1; }
	@$(containers) await-ready

down: docker ## Stop the containers of `make up` and `make grow`, keeping their volumes
	$(compose) down --remove-orphans

grow: docker ## Add two containers to the cluster of `make up`, on ports 4004 and 4005
	@$(containers) await-leader
	@$(compose) $(five_nodes) build n4
	$(compose) $(five_nodes) up --build --detach n4 n5
	@$(containers) await-ready "n4 n5"

shrink: docker ## Remove the two nodes of `make grow`, and delete their data
	@$(containers) remove-member n4
	@$(containers) remove-member n5
	$(compose) $(five_nodes) rm --stop --force -v n4 n5
	@docker volume rm --force $(project)_n4 $(project)_n5 >/dev/null

docker:
	@command -v docker >/dev/null || { echo "cannot reach Docker: it is not installed"; exit 1; }
	@docker ps >/dev/null || { echo "cannot reach Docker: start it, or get access to it"; exit 1; }
	@$(compose) version >/dev/null 2>&1 || { echo "Docker Compose is missing: install it"; exit 1; }

##@ Checks and tests

format: $(stamp) ## Format the sources in place
	$(pinned) biome format --write .

quick: $(stamp) ## Check types, lint and unit tests of changed files: make quick SINCE=main
	@$(pinned) node dev/quick.ts $(SINCE)

check: $(stamp) ## Check format, types, lint and imports, then run `make test` and `make test-slow`
	npm run check:static
	@$(MAKE) test
	@$(MAKE) test-slow

test: $(stamp) ## Run the in-process tests and a smoke set of real processes
	npm test

test-slow: $(stamp) ## Run the tests of modules that take too long for `make test`
	$(pinned) vitest run --project slow

test-docker: docker $(stamp) ## Kill, partition and replace the containers of a cluster
	TEST_NEEDS_DOCKER=true $(pinned) vitest run --project e2e --reporter verbose test/docker/

test-e2e: $(stamp) ## Test real processes, the command line, the browser and containers
	$(pinned) vitest run --project "e2e*"

oldest := dev/oldest-node
$(oldest)/$(stamp): $(oldest)/package-lock.json $(call force_without_node,$(oldest)) | npm
	@sh dev/install.sh oldest
	@touch $@

slow_client_tests = $(foreach name,cluster examples failover follow-cost guide locks undo-model,test/client/$(name).%)
test-oldest: $(stamp) $(oldest)/$(stamp) ## Test the client on the oldest supported Node.js. With slow tests: ALL=1
	PATH="$$PWD/$(oldest)/node_modules/.bin:$$PATH" node_modules/.bin/vitest run \
		--project "fast*" --project slow --project e2e \
		$(filter-out $(if $(ALL),,$(slow_client_tests)),$(wildcard test/client/*.test.ts))

# CI runs this part of the full tier, so it must stay well below ten minutes on two cores.
cluster_tests = backup data etcd-members exactly-once leases locks lost-quorum members \
	membership-failover replace-nodes start-and-stop watch
test-cluster: $(stamp) ## Test membership, leases, locks, watches and retries on real clusters
	$(pinned) vitest run --project full $(cluster_tests:%=test/integration/%.full.test.ts)

coverage: $(stamp) ## Show which source lines the in-process tests run: make coverage ONLY=core/raft
	$(pinned) vitest run --project "fast*" --project slow --coverage \
		--coverage.include "src/$(ONLY:%=%/)**/*.ts" $(ONLY:%=test/%/)

test-full: $(stamp) ## Run all tests, including chaos, power cuts, the model checker and packaging
	npm run test:full

##@ Fault injection

# The seeds depend on the commit, so each commit explores other runs.
sim: $(stamp) ## Simulate clusters with injected faults: make sim SECONDS=600 JOBS=2
	@node_modules/.bin/node test/verify/sim/main.ts --seconds $(or $(SECONDS),60) --jobs $(or $(JOBS),1) \
		--base "$(shell git rev-parse --short HEAD 2>/dev/null)-"

sim-liveness: $(stamp) ## Simulate a healthy majority beside lasting faults: make sim-liveness SEEDS=2000 JOBS=2
	@node_modules/.bin/node test/verify/sim/main.ts --base liveness- --seeds $(or $(SEEDS),2000) \
		--from $(or $(FROM),1) --jobs $(or $(JOBS),1)
	@node_modules/.bin/node test/verify/sim/main.ts --base links- --seeds $$((($(or $(SEEDS),2000) + 3) / 4)) \
		--from $(or $(FROM),1) --jobs $(or $(JOBS),1)
	@node_modules/.bin/node test/verify/sim/main.ts --base load- --seeds $$((($(or $(SEEDS),2000) + 3) / 4)) \
		--from $(or $(FROM),1) --jobs $(or $(JOBS),1)
	@node_modules/.bin/node test/verify/sim/main.ts --base causes- --seeds $$((($(or $(SEEDS),2000) + 7) / 8)) \
		--from $(or $(FROM),1) --jobs $(or $(JOBS),1)

sim-archive: $(stamp) ## Simulate backups and the log archive: make sim-archive SEEDS=500 JOBS=2
	@node_modules/.bin/node test/verify/sim/archive-main.ts --seeds $(or $(SEEDS),500) \
		--from $(or $(FROM),1) --jobs $(or $(JOBS),1)

fuzz: $(stamp) ## Fuzz all decoders: make fuzz SECONDS=60
	@node_modules/.bin/node test/verify/fuzz/main.ts --seconds $(or $(SECONDS),60) --seed $(or $(SEED),1) $(if $(ONLY),--target "$(ONLY)")

model: $(stamp) ## Model-check small clusters: make model SECONDS=300
	@node_modules/.bin/node test/verify/model/main.ts --seconds $(or $(SECONDS),300)

# The sample depends on the commit, so each commit tries other mutants.
mutants: $(stamp) ## Run mutation tests: make mutants ONLY=E1 JOBS=2, or make mutants SAMPLE=30
	@node_modules/.bin/node test/verify/mutants/main.ts --only "$(ONLY)" --jobs $(or $(JOBS),1) \
		$(if $(LAYER),--layer $(LAYER)) $(if $(SECONDS),--seconds $(SECONDS)) \
		$(if $(SAMPLE),--sample $(SAMPLE) --seed "$(shell git rev-parse --short HEAD 2>/dev/null)")

chaos: $(stamp) ## Inject faults into a cluster of real processes: make chaos SECONDS=600 NODES=5
	@node_modules/.bin/node test/verify/chaos/main.ts --seconds $(or $(SECONDS),60) \
		--nodes $(or $(NODES),3) $(if $(SEED),--seed $(SEED)) $(if $(FILL),--fill)

soak: $(stamp) ## Age real clusters by ten years, and look for leaks: make soak ONLY=leaks COUNT=5000
	@node_modules/.bin/node test/verify/chaos/soak/main.ts --only "$(ONLY)" $(if $(SEED),--seed $(SEED)) \
		$(if $(COUNT),--count $(COUNT)) $(if $(BACKUPS),--backups $(BACKUPS)) $(if $(SECONDS),--seconds $(SECONDS))

drills: $(stamp) ## Count failed requests and pauses under faults: make drills ONLY=rolling
	@node_modules/.bin/node bench/drills/main.ts

power: $(stamp) ## Simulate power failures on real file systems: make power CYCLES=500
	@node_modules/.bin/node test/verify/chaos/power-main.ts --cycles $(or $(CYCLES),500) \
		$(if $(SEED),--seed $(SEED))

##@ Benchmarks

benchmarks = main etcd commands protected transactions scaling archive location usage wear capacity
# Only the command line sets NAME, because some systems have such an environment variable.
bench: NAME = main
bench: $(stamp) ## Benchmark three nodes, or run a benchmark of docs/BENCHMARKS.md: make bench NAME=etcd
	$(if $(filter $(NAME),$(benchmarks)),,$(error NAME must be one of: $(benchmarks)))
	@node_modules/.bin/node $(firstword $(wildcard bench/$(NAME).ts bench/$(NAME)/main.ts bench/etcd/$(NAME).ts))

##@ Documentation

screenshots: $(stamp) ## Regenerate the screenshots in docs/images with Chromium
	@node_modules/.bin/node dev/docs/screenshots.ts

# The site has its own package.json, because nothing else needs its many packages.
docs/site/node_modules/.package-lock.json: docs/site/package-lock.json | npm
	@npm ci --prefix docs/site --include=dev --include=optional --no-audit --no-fund --loglevel=error
	@touch $@

site: docs/site/node_modules/.package-lock.json ## Build the documentation site in docs/site/dist
	@npm run --silent --prefix docs/site build

site-preview: site ## Serve the documentation site on port 4173 until Ctrl-C
	@npm run --silent --prefix docs/site preview

##@ Build and release

proto: $(stamp) ## Regenerate the code for src/etcd/proto/*.proto
	npx --yes --package=@bufbuild/buf@1.76.0 --package=@bufbuild/protoc-gen-es@2.17.0 \
		buf generate --template src/etcd/proto/buf.gen.yaml

build: $(stamp) ## Compile to dist/
	npm run build

release: $(stamp) ## Build all release packages, with checksums, in release/
	@echo "building all packages, for about a minute…"
	@$(pinned) node dev/release/main.ts

release-check: $(stamp) ## Run the checks of a release that this commit has not passed. For one: ONLY=sim
	@node_modules/.bin/node dev/release-check/main.ts $(ONLY)

audit: $(stamp) ## Check the packages in the program for known vulnerabilities
	@node_modules/.bin/node dev/build/audit.ts

clean: ## Remove build output, the data of `make run` and the results of `make release-check`
	rm -rf dist dist-client release docs/site/dist coverage .quorate
