# shellcheck shell=bash
# The paths, and functions that install clients and tools below target/. Nothing here needs Trial to be built.
set -euo pipefail
interop=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$interop/../.." && pwd)
installed=$root/target/interop

export PATH=$installed/python/bin:$PATH:$installed/openjdk/bin:$installed/maven/bin:$installed/nodejs/bin:$installed/go/bin
PATH+=:$installed/curl/bin:$installed/sqlite/bin:$installed/postgresql/bin
PATH+=:$installed/redis-server/bin:$installed/mysql-server/bin:$installed/mysql-client/bin:$installed/mongodb/bin
PATH=$installed/docker-compose/bin:$installed/mdbook/bin:$installed/lychee/bin:$PATH:$installed/actionlint/bin
export PYTHONPATH=$interop:$root/tests/kafka PYTHONDONTWRITEBYTECODE=1
# No test may reach the user's container engine. Nothing listens here.
export DOCKER_HOST=unix:///dev/null/engine CONTAINER_HOST=unix:///dev/null/engine
unset DOCKER_CONTEXT CONTAINER_CONNECTION
export NODE_PATH=$installed/node/node_modules
export MAVEN_OPTS="-Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

step() { printf '\n== %s\n' "$*"; "$@"; }
maven() { mvn --batch-mode --quiet -Dmaven.repo.local="$root/target/maven" "$@"; }

# from_conda PACKAGE VERSION: installs a package of conda-forge.
from_conda() {
    local conda
    conda=$(type -P micromamba mamba conda | head -1) || true
    [[ $conda ]] || { echo "$1 is missing: install $1 $2, or micromamba" >&2 && exit 64; }
    step "$conda" create --quiet --yes --prefix "$installed/$1" --override-channels --channel conda-forge "$1=$2"
}

# from_apt ARGUMENT...: installs Debian's packages on the machine, which only root can do.
from_apt() {
    if ((EUID != 0)) || ! command -v apt-get >/dev/null; then
        echo "a tool is missing: run \`apt install $*\`, or install the same in another way" >&2 && exit 64
    fi
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -qq "$@" >/dev/null
}

# require COMMAND PACKAGE VERSION: installs a missing command.
require() { command -v "$1" >/dev/null || from_conda "$2" "$3"; }

# install_tool NAME VERSION: installs conda-forge's build of a Rust program, or else compiles it.
install_tool() {
    if [[ $("$1" --version 2>/dev/null) == *"$2" ]]; then
        return
    elif [[ $(type -P micromamba mamba conda) ]]; then
        from_conda "$1" "$2"
    else
        step cargo install --locked --root "$installed/$1" --version "$2" "$1"
    fi
}

require_postgresql() { compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || require initdb postgresql 17; }

install_python() {
    # An interrupted run can leave an environment that has Python but no pip.
    [[ -x $installed/python/bin/python && -x $installed/python/bin/pip ]] || python3 -m venv "$installed/python"
    "$installed/python/bin/python" -m pip install --quiet --disable-pip-version-check -r "$interop/requirements.txt"
}

# from_npm SOURCES FOLDER: installs the packages of SOURCES/package-lock.json in FOLDER.
from_npm() {
    require npm nodejs 26
    cmp --silent "$1/package-lock.json" "$2/installed.json" && return
    mkdir -p "$2"
    cp "$1"/package{,-lock}.json "$2"
    (cd "$2" && npm ci --silent --ignore-scripts && cp package-lock.json installed.json)
}

install_node() { from_npm "$interop/node" "$installed/node"; }
install_playwright() { from_npm "$root/tests/browser" "$root/target/browser"; }

go_modules=(scenarios/programs/go tests/interop/{security,deployments,old-clients,libraries/go} tests/packages/projects/go)

install_linters() {
    install_python
    install_node
    install_playwright
    require go go 1
    require actionlint actionlint 1.7
    # .ci/run lints at the lowest priority, where a download beside the tests can time out in its TLS handshake.
    local module
    for module in "${go_modules[@]}"; do go mod download -C "$root/$module"; done
}

install_docs_tools() {
    install_python
    install_tool mdbook 0.5.2
    install_tool lychee 0.23.0
    require_postgresql
    require redis-server redis-server 8
}

# install_kafka VERSION: lays out libs/ and bin/ as in Kafka's distribution.
install_kafka() {
    require javac openjdk 25
    require mvn maven 3
    local home=$installed/kafka-$1 tool
    if ! cmp --silent "$interop/apache-kafka/pom.xml" "$home/installed.xml"; then
        rm -rf "$home"
        maven --file "$interop/apache-kafka/pom.xml" -Dkafka.version="$1" -DoutputDirectory="$home/libs" \
            org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
        cp "$interop/apache-kafka/pom.xml" "$home/installed.xml"
    fi
    # Kafka 3.9 brings a second back end for logging.
    rm -f "$home"/libs/slf4j-reload4j-*.jar
    mkdir -p "$home/bin"
    for tool in $(grep -o '^kafka-[a-z-]*' "$interop/apache-kafka/run-class"); do
        ln -sf "$interop/apache-kafka/run-class" "$home/bin/$tool.sh"
    done
}

# Builds the services of scenarios/programs, except Spring's. This compiles the Java ones with -Xlint:all -Werror.
install_plain_services() {
    require npm nodejs 26
    require javac openjdk 25
    require mvn maven 3
    require go go 1
    "$root/scenarios/programs/install" python java javascript go go-race
}

# Builds all of them, and installs their databases.
install_services() {
    install_plain_services
    "$root/scenarios/programs/install" spring
    require sqlite3 sqlite 3
    require_postgresql
    require redis-server redis-server 8
}

# Builds the services of deployments/. It needs what install_services has installed.
install_deployments() {
    local sources=$interop/deployments spring=$installed/deployments/spring
    CGO_ENABLED=0 go build -C "$sources" -o "$installed/deployments/" .
    maven --file "$sources/pom.xml" -DoutputDirectory="$spring" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
    javac -Xlint:all,-classfile -Werror -proc:none -cp "$spring/*" -d "$spring" "$sources/Service.java"
}

install_old_clients() {
    require go go 1
    CGO_ENABLED=0 go build -C "$interop/old-clients" -o "$installed/old-clients/" .
}

# Builds the share consumer of share/, with the client that install_kafka 4.4.0 has installed.
install_share_consumer() {
    javac -Xlint:all,-classfile -Werror -proc:none -cp "$installed/kafka-4.4.0/libs/kafka-clients-4.4.0.jar" \
        -d "$installed/share" "$interop/share/ShareBilling.java"
}

# Builds the ASP.NET Core service of dotnet/.
install_dotnet_service() {
    [[ -x $installed/dotnet/lib/dotnet/dotnet ]] || from_conda dotnet 10
    DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=1 DOTNET_GENERATE_ASPNET_CERTIFICATE=0 \
        DOTNET_NOLOGO=1 DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 \
        "$installed/dotnet/lib/dotnet/dotnet" build "$interop/dotnet" \
        --artifacts-path "$installed/dotnet-service" --disable-build-servers --verbosity quiet
}

# Installs the servers that only test_databases.py needs.
install_databases() {
    if [[ ! -x /usr/sbin/mariadbd ]]; then
        require mysqld mysql-server 9
        require mysql mysql-client 9
    fi
    require mongod mongodb 8
}

# Installs the reference of test_compose.py. The machine's own Compose may be too old for its files.
install_compose() {
    [[ -x $installed/docker-compose/bin/docker-compose ]] || from_conda docker-compose 5
    require curl curl 8
}

# Builds the Spring service with Tomcat of images/.
install_web_service() {
    local built=$installed/images
    maven --file "$interop/images/pom.xml" -DoutputDirectory="$built" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
    javac -Xlint:all,-classfile -Werror -proc:none -cp "$built/*" -d "$built" \
        "$interop/images/WebInvoicer.java" "$root/scenarios/programs/spring/Invoicer.java"
}
