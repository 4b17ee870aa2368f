/**
 * The Node.js that the installer downloads if the machine has none. The checksums are those of
 * `node-VERSION-linux-ARCH.tar.gz` in the release's SHASUMS256.txt. It stays at Node 24, because
 * later versions need libatomic, which a minimal system lacks.
 */
export const PINNED_NODE = {
  version: "v24.22.0",
  x64: "28ea0a438de9a13bd7891fd758eee6c7819ee8af5442dfd8d45bd65e56d4228c",
  arm64: "b7e7991d5407815adfa74a2a9cd4db683552c8ce32ff4a295c22e972849c3f5d",
} as const;
