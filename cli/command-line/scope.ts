import type { ScopeJson } from '../../shared/docker/api/users.ts';
import type { Flags } from './command.ts';

/** Flags that restrict a user or token to certain objects. */
export const SCOPE_FLAGS = {
  prefix: {
    value: 'PREFIX',
    many: true,
    about: 'Restrict access to objects whose name starts with this prefix (default: all objects)',
  },
  label: {
    short: 'l',
    value: 'LABEL',
    many: true,
    about: 'Restrict access to objects with this label',
  },
} as const satisfies Flags;

export function scopeBody(
  flags: Readonly<{ prefix?: readonly string[]; label?: readonly string[] }>,
): ScopeJson {
  return { Prefixes: flags.prefix ?? [], Labels: flags.label ?? [] };
}

/** Formats a timestamp as `2026-12-23 04:05:06`, in UTC like the logs. */
export function timeText(at: string): string {
  return at.slice(0, 19).replace('T', ' ');
}
