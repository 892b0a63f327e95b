# shellcheck shell=bash
# Sourced by the scripts of this folder: installs Chromium and the npm packages, and enters a copy of the sources beside them.
set -euo pipefail
browser=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
[[ ${TRIAL:-} ]] || (cd "$browser/../.." && cargo build --release --locked -p sim)
# shellcheck source=../interop/env.sh
source "$browser/../interop/env.sh"
work=$root/target/browser

install_chromium() {
    CHROMIUM=${CHROMIUM:-$(type -P chromium chromium-browser google-chrome | head -1)} || true
    [[ $CHROMIUM ]] && return
    echo "chromium is missing, and CHROMIUM names no other browser" >&2
    from_apt --no-install-recommends chromium fonts-dejavu-core
    CHROMIUM=$(type -P chromium)
}

step install_chromium
step install_playwright
export CHROMIUM ROOT=$root

# Node looks for packages beside the sources.
rm -rf "$work"/{*.js,page,reports}
cp -r "$browser"/*.js "$root/reports/page" "$work"
cd "$work"
