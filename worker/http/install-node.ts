/**
 * The part of the install script that finds or downloads Node.js.
 *
 * 1. The checksums are part of the script, so a mirror cannot change what is installed.
 * 2. The private copy is one file beside the agent's. That directory is protected from tasks only
 *    while it has no subdirectory.
 */

/** The checksums are those of `node-VERSION-linux-ARCH.tar.gz` in the release's SHASUMS256.txt. */
export const PINNED_NODE = {
  version: "v24.22.0",
  x64: "28ea0a438de9a13bd7891fd758eee6c7819ee8af5442dfd8d45bd65e56d4228c",
  arm64: "b7e7991d5407815adfa74a2a9cd4db683552c8ce32ff4a295c22e972849c3f5d",
} as const;

export const NODE_FUNCTIONS = String.raw`node_version=${PINNED_NODE.version}
node_mirror=https://nodejs.org/dist
private_node=/opt/rimrock/node
own_node='name a Node.js 20.19 or newer with --node "$(command -v node)", because sudo replaces your PATH'

is_suitable() {
  "$1" --version 2>/dev/null </dev/null | grep -Eq '^v(20\.(19|[2-9][0-9])|2[1-9]|[3-9][0-9])\.'
}

# Sets $node, which this script runs, and $installed_node, which the agent will run.
find_node() {
  if [ -n "$node" ]; then
    is_suitable "$node" || fail "--node $node is not Node.js 20.19 or newer; omit --node to download one"
    installed_node=$node
    return
  fi
  previous=$(sed -n "s/^exec '\(.*\)' .*/\1/p" "$root/usr/local/bin/rimrock-agent" 2>/dev/null || true)
  if [ "$previous" != "$private_node" ]; then
    # sudo replaces PATH, and on RHEL it omits /usr/local/bin.
    for node in "$previous" "$(command -v node || true)" /usr/local/bin/node /usr/bin/node; do
      installed_node=$node
      if is_suitable "$node"; then return; fi
    done
  fi
  node=$root$private_node installed_node=$private_node
  [ "$("$node" --version 2>/dev/null)" = "$node_version" ] || download_node
}

download_node() {
  case $(uname -m) in
    x86_64) build=node-$node_version-linux-x64 checksum=${PINNED_NODE.x64} ;;
    aarch64) build=node-$node_version-linux-arm64 checksum=${PINNED_NODE.arm64} ;;
    *) fail "the installer cannot download Node.js for $(uname -m); $own_node" ;;
  esac
  url=$node_mirror/$node_version/$build.tar.gz
  archive=$work/node.tar.gz
  say "downloading Node.js $node_version for the agent"
  # The headers are for the control plane only. With --ca, curl may distrust the public CAs.
  (headers=/dev/null; fetch "$url" "$archive" || { [ -n "$ca" ] && ca= && fetch "$url" "$archive"; }) ||
    fail "could not download $url; name a mirror with --node-mirror URL, or $own_node"
  found=$(sha256sum <"$archive" | cut -d ' ' -f 1)
  [ "$found" = "$checksum" ] ||
    fail "$url has the SHA-256 checksum $found, but the official build has $checksum; nothing was installed"
  # A minimal RHEL has Python, but no tar.
  if command -v tar >/dev/null; then
    tar -xzof "$archive" -C "$work" "$build/bin/node"
  else
    python3 -m tarfile -e "$archive" "$work"
  fi || fail "could not unpack Node.js in $work; it needs tar, gzip and 300 MB"
  node=$work/node
  mv "$work/$build/bin/node" "$node"
  "$node" --version >/dev/null ||
    fail "Node.js $node_version needs glibc 2.28, libstdc++, and a TMPDIR that is not mounted noexec; or $own_node"
}`;
