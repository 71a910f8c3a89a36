import { parseReference } from '../../../shared/docker/reference.ts';
import type { ImagePolicy as ClusterImagePolicy } from '../../../shared/gen/shoal/v1/objects.ts';
import { severityNamed } from '../../../shared/scan/scan.ts';
import type { Severity } from '../../../shared/scan/severity.ts';
import type { Image } from '../types.ts';

export type ImageNames = Pick<Image, 'tags' | 'repoDigests' | 'targetDigest'>;

/** Restricts which images can run. An image must pass every check that the policy configures. */
export type ImagePolicy = Readonly<{
  /**
   * Trusted public keys, as local file paths or inline PEM. One valid signature is enough. If empty, no signature is
   * required.
   */
  signedBy: readonly string[];
  /** Repository patterns that the policy applies to, where `*` matches anything. If empty, it applies to all images. */
  for: readonly string[];
  /** A local command that must approve the image, with its leading arguments. If empty, no command is run. */
  command: readonly string[];
  /** If set, images with known vulnerabilities are rejected. */
  scan?: ScanPolicy | undefined;
}>;

export type ScanPolicy = Readonly<{
  /** Path of a local vulnerability database in OSV format. */
  db: string;
  /** The minimum severity that rejects an image. */
  least: Severity;
}>;

/** Converts the cluster-wide image policy to this module's format. Returns an empty list if it requires no checks. */
export function clusterPolicy(
  given: ClusterImagePolicy | undefined,
): readonly Readonly<{ of: string; policy: ImagePolicy }>[] {
  if (given === undefined) return [];
  const { keysPem, repositories, vulnerabilityDb: db, leastSeverity } = given;
  if (keysPem.length === 0 && !db) return [];
  const scan = db ? { db, least: severityNamed(leastSeverity) ?? 'unknown' } : undefined;
  const policy = { signedBy: keysPem, for: repositories, command: [], scan };
  return [{ of: 'the cluster', policy }];
}

/**
 * Reports whether a policy applies to an image. Every name of the image is checked, not only the requested one, so
 * retagging cannot bypass the policy. A policy also applies to an image without names.
 */
export function appliesTo(policy: ImagePolicy, name: string, image: ImageNames): boolean {
  if (policy.for.length === 0) return true;
  const repositories = [name, ...image.tags, ...image.repoDigests].flatMap(repositoryOf);
  if (repositories.length === 0) return true;
  return repositories.some((each) => policy.for.some((pattern) => matches(pattern, each)));
}

/** Returns the full repository name, such as `docker.io/library/web`, and its short forms. */
function repositoryOf(name: string): readonly string[] {
  // An image id or id prefix is not a repository name. Only the image's own names are matched then.
  if (/^(sha256:)?[0-9a-f]{1,64}$/.test(name)) return [];
  const { domain, path } = parseReference(name);
  const short = domain === 'docker.io' ? [path, path.replace(/^library\//, '')] : [];
  return [`${domain}/${path}`, ...short];
}

/** Matches a wildcard pattern. A regular expression could backtrack excessively on a pattern with many wildcards. */
function matches(pattern: string, text: string): boolean {
  const [first = '', ...rest] = pattern.split('*');
  const last = rest.pop();
  if (last === undefined) return pattern === text;
  if (!text.startsWith(first)) return false;
  let at = first.length;
  for (const part of rest) {
    const found = text.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return text.length - at >= last.length && text.endsWith(last);
}
