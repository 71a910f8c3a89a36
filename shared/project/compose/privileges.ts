// Converts the `security_opt` and swap settings of a Compose file to service spec fields, and back.
import type { PrivilegesJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { type Entry, invalidValue, type Tree } from './reader.ts';

const LABEL_PARTS = ['User', 'Role', 'Type', 'Level'] as const;

export function readPrivileges(options: readonly string[]): PrivilegesJson {
  let all: PrivilegesJson = { NoNewPrivileges: false };
  for (const option of options) all = { ...all, ...privilegeOf(option, all) };
  return all;
}

export function isSupportedSecurityOption(option: string): boolean {
  return (seccompFile(option) ?? privilegeOf(option, {})) !== undefined;
}

/**
 * Returns the path of the seccomp profile that an option refers to. The loader replaces the path with the file's
 * content.
 */
export function seccompFile(option: string): string | undefined {
  return /^seccomp[=:](?!\{|unconfined$|builtin$)(.+)$/.exec(option)?.[1];
}

function privilegeOf(option: string, before: PrivilegesJson): PrivilegesJson | undefined {
  const [, name, value = 'true'] = /^([^=:]+)(?:[=:](.*))?$/s.exec(option) ?? [];
  if (name === 'no-new-privileges' && /^([01tf]|true|false)$/i.test(value)) {
    return { NoNewPrivileges: /^[1t]/i.test(value) };
  }
  if (name === 'apparmor' && value === 'unconfined') return { AppArmor: { Mode: 'disabled' } };
  if (name === 'apparmor' && value === 'docker-default') return { AppArmor: { Mode: 'default' } };
  if (name === 'seccomp') return seccompOf(value);
  if (name !== 'label') return undefined;
  const context = before.SELinuxContext ?? {
    Disable: false,
    User: '',
    Role: '',
    Type: '',
    Level: '',
  };
  if (value === 'disable') return { SELinuxContext: { ...context, Disable: true } };
  const part = LABEL_PARTS.find((each) => value.startsWith(`${each.toLowerCase()}:`));
  return part && { SELinuxContext: { ...context, [part]: value.slice(part.length + 1) } };
}

function seccompOf(value: string): PrivilegesJson | undefined {
  if (value === 'unconfined') return { Seccomp: { Mode: value } };
  if (value === 'builtin') return { Seccomp: { Mode: 'default' } };
  if (!value.startsWith('{')) return undefined;
  const bytes = Array.from(new TextEncoder().encode(value), (byte) => String.fromCharCode(byte));
  return { Seccomp: { Mode: 'custom', Profile: btoa(bytes.join('')) } };
}

/** Reads the swap settings. `memswap_limit` is memory plus swap, whereas a service spec limits only the swap. */
export function readSwap(
  service: Entry,
  memoryBytes = 0,
): Readonly<{ SwapBytes?: number; MemorySwappiness?: number }> {
  const swappiness = service.at('mem_swappiness').as('MemorySwappiness', ({ number }) => number);
  const total = service.at('memswap_limit');
  if (!total.isGiven || total.text === '0') return swappiness;
  if (total.text === '-1') return { ...swappiness, ...(memoryBytes > 0 && { SwapBytes: -1 }) };
  if (memoryBytes === 0 || total.bytes < memoryBytes) {
    throw invalidValue(
      total.path,
      'the total of memory and swap: also set mem_limit, to no more than this total',
      total.value,
    );
  }
  return { ...swappiness, SwapBytes: total.bytes - memoryBytes };
}

export function writePrivilegesAndSwap({
  ContainerSpec,
  Resources,
}: ServiceSpecJson['TaskTemplate']): Tree {
  const {
    NoNewPrivileges,
    Seccomp,
    AppArmor,
    SELinuxContext: context,
  } = ContainerSpec?.Privileges ?? {};
  const { SwapBytes: swap, MemorySwappiness, Limits } = Resources ?? {};
  const bytes = Uint8Array.from(atob(Seccomp?.Profile ?? ''), (each) => each.charCodeAt(0));
  const profile = new TextDecoder().decode(bytes).trimStart();
  return {
    security_opt: [
      NoNewPrivileges && 'no-new-privileges',
      Seccomp?.Mode && `seccomp=${profile || Seccomp.Mode.replace('default', 'builtin')}`,
      AppArmor?.Mode &&
        `apparmor=${AppArmor.Mode === 'disabled' ? 'unconfined' : 'docker-default'}`,
      context?.Disable && 'label=disable',
      ...LABEL_PARTS.map(
        (part) => context?.[part] && `label=${part.toLowerCase()}:${context[part]}`,
      ),
    ].filter(Boolean),
    memswap_limit: swap === undefined || swap < 0 ? swap : swap + (Limits?.MemoryBytes ?? 0),
    mem_swappiness: MemorySwappiness,
  };
}
