# The files of a release, and the tests that install them.

.PHONY: dist deb image packages test-install test-readme test-dist test-libraries test-released-packages test-chart
.PHONY: test-aarch64 test-dockerfile test-rails-laravel

# Only the command line sets this. In the environment, the name may mean something else.
PROCESSOR =
DIST_FOLDER = target/dist$(if $(PROCESSOR),-$(PROCESSOR))
# docs/install.md describes the files.
BUILT_PROGRAM = $(if $(PROGRAM),echo "$(PROGRAM)",scripts/dist/build-program.sh $(PROCESSOR))
## Pack: Build the files of a release in target/dist, with an optimised program. This takes long. PROGRAM=FILE packs a built
## program. PROCESSOR=aarch64 builds the archive, the wheels and the npm tarballs for Arm, in target/dist-aarch64.
dist:
	@program=$$($(BUILT_PROGRAM)) && rm -rf $(DIST_FOLDER) && scripts/dist/dist.sh "$$program" $(DIST_FOLDER)

## Pack: Build only the Debian package, the OCI image, or the wheels and npm tarballs, in target/package. PROGRAM=FILE packs a built program.
deb image packages:
	@program=$$($(BUILT_PROGRAM)) && scripts/dist/dist.sh "$$program" target/package $(subst packages,python node,$@)

# test-install packages the crates of the last commit. From the packages and from a git URL alike, outside the checkout, it
# installs the program and builds the README's example, and each must deliver. Conda provides glibc 2.28 for test-dist.
## Test an installation: Install from the crates and from git, and deliver. Includes the next four. Needs micromamba, mamba
## or conda.
test-install: prerequisites test-dist test-libraries test-released-packages
	scripts/with-postgres.sh python3 tests/install/run.py
## Test an installation: Deliver with each file of `make dist`, and follow the quick starts. It needs micromamba or conda.
test-dist: prerequisites peers dist
	@scripts/install/old-glibc.sh
	scripts/with-postgres.sh python3 -B tests/install/files.py target/dist
	target/peers/bin/python tests/channels/interop/packages/try_quick_starts.py target/dist

## Test an installation: Build the README's example with the README's dependencies on the working tree, and deliver its
## e-mail. CARGO_TARGET_DIR=FOLDER replaces target/install.
test-readme: prerequisites
	scripts/with-postgres.sh python3 -B tests/install/run.py --readme

## Test an installation: Install the last commit's libraries without Rust, and use them with Jest, Next.js, pytest and
## migration tools. PROGRAM=FILE takes a built program.
test-libraries: prerequisites peers
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/install/libraries.py $(or $(PROGRAM),target/debug/postrider)
	TEST_PROGRAM="$(or $(PROGRAM),target/debug/postrider)" \
		target/peers/bin/python tests/channels/interop/packages/try_quick_starts.py --from-git

## Test an installation: Run the tests of the last release's packages on today's schema. Takes PROGRAM=FILE.
test-released-packages: prerequisites peers
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/install/released_packages.py $(or $(PROGRAM),target/debug/postrider)

## Test an installation: Run the manual's code for Rails and Laravel with the distribution's packages. Takes PROGRAM=FILE.
test-rails-laravel: prerequisites
	@scripts/install/rails-laravel.sh
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	PYTHONPATH=tests/rolling_upgrade \
		scripts/with-postgres.sh python3 -B tests/install/rails_laravel.py $(or $(PROGRAM),target/debug/postrider)

## Test an installation: Build the files for Arm, and run the demo from the archive under QEMU. Takes PROGRAM=FILE.
test-aarch64: prerequisites
	@scripts/install/dist-tools.sh aarch64
	$(MAKE) --no-print-directory dist PROCESSOR=aarch64
	python3 -B tests/install/aarch64.py target/dist-aarch64

## Test an installation: Build the Dockerfile with buildah, deliver an e-mail from the image, and check the compose file.
## Needs root or sudo, and micromamba, mamba or conda.
test-dockerfile: prerequisites
	@scripts/install/compose.sh
	tests/install/build-image.sh
	scripts/with-postgres.sh python3 -B tests/install/container.py

# test-chart also needs promtool. It builds the program as `make test` does, so that nothing is compiled twice.
## Test an installation: Install and upgrade the Helm chart, and deliver. Needs micromamba, mamba or conda. Takes
## PROGRAM=FILE.
test-chart: prerequisites peers
	@scripts/install/kubernetes.sh
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/chart/run.py $(or $(PROGRAM),target/debug/postrider)
