/** Returns the digest of a file in the output of `sha256sum`, or undefined if the file is not listed. */
export function listedDigest(list: string, name: string): string | undefined {
  const entries = [...list.matchAll(/^([0-9a-f]{64}) [ *](?:.*\/)?(.+?)\r?$/gim)];
  return entries.find(([, , listed]) => listed === name)?.[1]?.toLowerCase();
}

/** Returns the architecture in a name such as `shoal_0.7.0_amd64.deb`. */
export function packageArchitecture(name: string): string | undefined {
  return /_(amd64|arm64)\.deb$/.exec(name)?.[1];
}

/** Returns the version in a name such as `shoal_0.7.0_amd64.deb`. */
export function versionInName(name: string): string | undefined {
  return /_(\d+\.\d+\.\d+[\w.+~-]*)_[a-z\d]+\.deb$/.exec(name)?.[1];
}
