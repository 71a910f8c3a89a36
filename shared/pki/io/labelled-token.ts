import { createHmac } from 'node:crypto';
import { ShoalError } from '../../errors.ts';
import { type JoinToken, MAX_GRANT_BYTES, sameSecret, secretOf } from '../join-token.ts';

type Labels = Readonly<Record<string, string>>;
export type JoinSecrets = Readonly<{ workerSecret: string; managerSecret: string }>;

/**
 * Creates a worker join token that assigns node labels. The token's secret is an HMAC of the labels under the manager
 * join secret, so the holder of a worker token cannot forge or modify one. The cluster stores nothing about it, and
 * rotating either join secret invalidates it.
 */
export function labelledToken(rootDigest: string, secrets: JoinSecrets, labels: Labels): JoinToken {
  const bytes = Buffer.from(new URLSearchParams(labels).toString());
  if (bytes.length > MAX_GRANT_BYTES) {
    throw new ShoalError(
      'invalid-argument',
      `the labels take ${bytes.length} bytes, but a join token can hold at most ${MAX_GRANT_BYTES}: set the remaining labels with "shoal node label"`,
    );
  }
  const grant = bytes.toString('hex');
  return { rootDigest, secret: signature(secrets, grant), grant };
}

/** Returns the labels in a token, or undefined if the token was not signed with these secrets. */
export function grantedLabels(
  { secret, grant = '' }: JoinToken,
  secrets: JoinSecrets,
): Labels | undefined {
  if (secrets.managerSecret === '' || !sameSecret(secret, signature(secrets, grant)))
    return undefined;
  return Object.fromEntries(new URLSearchParams(Buffer.from(grant, 'hex').toString()));
}

function signature({ workerSecret, managerSecret }: JoinSecrets, grant: string): string {
  const signed = `node labels ${workerSecret} ${grant}`;
  return secretOf(createHmac('sha256', managerSecret).update(signed).digest());
}
