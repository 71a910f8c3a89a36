import type { VolumeCapability } from '../gen/csi/csi.ts';
import type { VolumeAccessMode } from '../gen/shoal/v1/storage.ts';

export const ACCESS_MODES = {
  SINGLE_NODE_WRITER: 1,
  SINGLE_NODE_READER_ONLY: 2,
  MULTI_NODE_READER_ONLY: 3,
  MULTI_NODE_SINGLE_WRITER: 4,
  MULTI_NODE_MULTI_WRITER: 5,
} as const;

/** The status with which the relay reports that a slow call is still running. It is not a gRPC status. */
export const IN_PROGRESS = 'IN_PROGRESS';

const MAX_ERROR_LENGTH = 1_000;

/** Converts a volume's access mode to the capability that every call for the volume carries. */
export function capabilityOf(access: VolumeAccessMode | undefined): VolumeCapability {
  const mount = { fsType: access?.fsType ?? '', mountFlags: access?.mountFlags ?? [] };
  return {
    block: access?.block ? {} : undefined,
    mount: access?.block ? undefined : mount,
    accessMode: { type: modeOf(access?.scope, access?.sharing) },
  };
}

function modeOf(scope: string | undefined, sharing: string | undefined): number {
  if (scope !== 'multi') {
    return ACCESS_MODES[sharing === 'readonly' ? 'SINGLE_NODE_READER_ONLY' : 'SINGLE_NODE_WRITER'];
  }
  if (sharing === 'readonly') return ACCESS_MODES.MULTI_NODE_READER_ONLY;
  if (sharing === 'onewriter') return ACCESS_MODES.MULTI_NODE_SINGLE_WRITER;
  return ACCESS_MODES[sharing === 'all' ? 'MULTI_NODE_MULTI_WRITER' : 'SINGLE_NODE_WRITER'];
}

/** Removes secrets from a driver's error message and shortens it. Drivers often quote the command that failed. */
export function redactError(message: string, secrets: Readonly<Record<string, string>>): string {
  return Object.values(secrets)
    .map((value) => value.trim())
    .filter((value) => value !== '')
    .sort((a, b) => b.length - a.length)
    .reduce((text, value) => text.replaceAll(value, '[secret]'), message)
    .slice(0, MAX_ERROR_LENGTH);
}
