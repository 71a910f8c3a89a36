import type { Finding } from './types.ts';

export function ok(check: string, text: string): Finding {
  return { check, level: 'ok', text, remedy: '' };
}

export function warning(check: string, text: string, remedy: string): Finding {
  return { check, level: 'warning', text, remedy };
}

export function problem(check: string, text: string, remedy: string): Finding {
  return { check, level: 'problem', text, remedy };
}
