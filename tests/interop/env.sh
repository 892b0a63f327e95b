# shellcheck shell=bash
# Sourced by the scripts of this folder: the paths, and functions that install clients below target/.
set -euo pipefail
interop=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$interop/../.." && pwd)
installed=$root/target/interop

TRIAL=$(realpath "${TRIAL:-$root/target/release/trial}")
[[ -x $TRIAL ]] || { echo "$TRIAL is missing: run \`cargo build --release\`, or set TRIAL" >&2 && exit 64; }
export TRIAL
export PATH=$installed/python/bin:$PATH:$installed/openjdk/bin:$installed/maven/bin:$installed/nodejs/bin:$installed/go/bin
PATH+=:$installed/sqlite/bin:$installed/postgresql/bin
PATH+=:$installed/redis-server/bin:$installed/mysql-server/bin:$installed/mysql-client/bin:$installed/mongodb/bin
export PYTHONPATH=$interop:$root/tests/kafka PYTHONDONTWRITEBYTECODE=1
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

# require COMMAND PACKAGE VERSION: installs a missing command.
require() { command -v "$1" >/dev/null || from_conda "$2" "$3"; }

install_python() {
    [[ -x $installed/python/bin/python ]] || python3 -m venv "$installed/python"
    "$installed/python/bin/python" -m pip install --quiet --disable-pip-version-check -r "$interop/requirements.txt"
}

install_node() {
    require npm nodejs 22
    cmp --silent "$interop/node/package-lock.json" "$installed/node/installed.json" && return
    mkdir -p "$installed/node"
    cp "$interop"/node/package{,-lock}.json "$installed/node"
    (cd "$installed/node" && npm ci --silent --ignore-scripts && cp package-lock.json installed.json)
}

# install_kafka VERSION: lays out libs/ and bin/ as in Kafka's distribution.
install_kafka() {
    require javac openjdk 17
    require mvn maven 3.9
    local home=$installed/kafka-$1 tool
    if ! cmp --silent "$interop/apache-kafka/pom.xml" "$home/installed.xml"; then
        rm -rf "$home"
        maven --file "$interop/apache-kafka/pom.xml" -Dkafka.version="$1" -DoutputDirectory="$home/libs" \
            org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
        cp "$interop/apache-kafka/pom.xml" "$home/installed.xml"
    fi
    mkdir -p "$home/bin"
    for tool in $(grep -o '^kafka-[a-z-]*' "$interop/apache-kafka/run-class"); do
        ln -sf "$interop/apache-kafka/run-class" "$home/bin/$tool.sh"
    done
}

# Builds the services of scenarios/programs. This compiles the Java ones with -Xlint:all -Werror.
install_services() {
    require npm nodejs 22
    require javac openjdk 17
    require mvn maven 3.9
    require go go 1.26
    require sqlite3 sqlite 3
    compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || require initdb postgresql 17
    require redis-server redis-server 8
    "$root/scenarios/programs/install" python java spring javascript go
}

# Builds the services of deployments/. It needs what install_services has installed.
install_deployments() {
    local sources=$interop/deployments spring=$installed/deployments/spring
    CGO_ENABLED=0 go build -C "$sources" -o "$installed/deployments/" .
    maven --file "$sources/pom.xml" -DoutputDirectory="$spring" \
        org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
    javac -Xlint:all,-classfile -Werror -proc:none -cp "$spring/*" -d "$spring" "$sources/Service.java"
}

# Builds the share consumer of share/, with the client that install_kafka 4.4.0 has installed.
install_share_consumer() {
    javac -Xlint:all,-classfile -Werror -proc:none -cp "$installed/kafka-4.4.0/libs/kafka-clients-4.4.0.jar" \
        -d "$installed/share" "$interop/share/ShareBilling.java"
}

# Installs the servers that only test_databases.py needs.
install_databases() {
    if [[ ! -x /usr/sbin/mariadbd ]]; then
        require mysqld mysql-server 9
        require mysql mysql-client 9
    fi
    require mongod mongodb 8
}

# Builds the Spring service with Tomcat of images/.
install_web_service() {
    local built=$installed/images
    maven --file "$interop/images/pom.xml" -DoutputDirectory="$built" \
        org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
    javac -Xlint:all,-classfile -Werror -proc:none -cp "$built/*" -d "$built" \
        "$interop/images/WebInvoicer.java" "$root/scenarios/programs/spring/Invoicer.java"
}
