import type { RpcStatus } from '../../../../shared/gen/buildkit/common.ts';
import { BuildHistoryRecord, type SolveRequest } from '../../../../shared/gen/buildkit/control.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { isSecretName } from '../../../builder/language/secret-name.ts';
import { timestamp } from '../progress-log.ts';
import type { SecretRedactor } from './secret-redactor.ts';

const ARGUMENT = 'build-arg:';
const CACHES = 'cache-imports';
/** Cache attributes that are safe to store. Other attributes can contain credentials for the cache backend. */
const CACHE_ATTRIBUTES: ReadonlySet<string> = new Set(['ref', 'src', 'scope']);
const CANCELLED = 1;

/**
 * Adds the sensitive values in a build's options to `secrets`, so that they are redacted from the record and the log.
 */
export function secretsIn({ frontendAttrs }: SolveRequest, secrets: SecretRedactor): void {
  for (const [name, value] of Object.entries(frontendAttrs)) {
    secrets.addFrom(value);
    if (name.startsWith(ARGUMENT) && isSecretName(name.slice(ARGUMENT.length))) secrets.add(value);
  }
}

/** Returns the history record of a build that has just started. */
export function recordOf(
  request: SolveRequest,
  secrets: SecretRedactor,
  nowMs: number,
): BuildHistoryRecord {
  const shown = (attributes: Readonly<Record<string, string>>) =>
    Object.fromEntries(
      Object.entries(attributes).map(([name, value]) => [
        name,
        secrets.hide(name === CACHES ? plainCaches(value) : value),
      ]),
    );
  return BuildHistoryRecord.fromPartial({
    ref: request.ref,
    frontend: request.frontend,
    frontendAttrs: shown(request.frontendAttrs),
    exporters: request.exporters.map(({ type, attrs }) => ({ type, attrs: shown(attrs) })),
    createdAt: timestamp(nowMs),
  });
}

/** Returns a redacted error without its details, which are stored in a separate blob. */
export function errorOf({ code, message }: RpcStatus, secrets: SecretRedactor): RpcStatus {
  // Clients recognize a cancelled build by this exact message.
  const text = code === CANCELLED ? 'context canceled' : secrets.hide(message);
  return { code, message: text, details: [] };
}

function plainCaches(text: string): string {
  let entries: unknown;
  try {
    entries = JSON.parse(text);
  } catch {
    return ''; // Invalid JSON also fails the build, so the history record does not need the cache list.
  }
  if (!Array.isArray(entries)) return '';
  const plain = entries.filter(isObject).map(({ Type, Attrs }) => ({
    Type,
    Attrs: Object.fromEntries(
      Object.entries(isObject(Attrs) ? Attrs : {}).filter(([name]) => CACHE_ATTRIBUTES.has(name)),
    ),
  }));
  return JSON.stringify(plain);
}
