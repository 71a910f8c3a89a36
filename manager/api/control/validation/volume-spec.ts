import { labeledConsistency } from '../../../../shared/backups/volume-selection.ts';
import { EXISTING_LABELS, isExisting } from '../../../../shared/csi/existing-volume.ts';
import { parseSize } from '../../../../shared/docker/size.ts';
import type { VolumeAccessMode, VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { VOLUME_WATCHDOG_LABEL } from '../../../../shared/labels/names.ts';
import { checkLabels } from '../../../../shared/model/labels.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import { leaseError } from '../../../../shared/model/volume/lease.ts';
import { isVolumeName } from '../../../../shared/model/volume/volume-name.ts';
import { nearest } from '../../../../shared/text/nearest.ts';
import { invalid } from '../../../model/errors.ts';

const SCOPES = ['single', 'multi'];
const SHARING_MODES = ['none', 'readonly', 'onewriter', 'all'];
const AVAILABILITIES = ['active', 'pause', 'drain'];
/** The name of a CSI driver, or the reference of a managed plugin. */
const DRIVER_NAME = /^[a-zA-Z0-9][\w.:/-]{0,254}$/;
const SECRET_KEY = /^[\w.-]{1,128}$/;
/** CSI's limit for a map or list in a request. */
const MAX_FIELD_BYTES = 4096;
const MAX_SECRETS = 32;
const MAX_TOPOLOGIES = 64;

/** Returns the spec with its defaults. The option `size` of a replicated volume becomes `requiredBytes`. */
export function completeVolumeSpec(spec: VolumeSpec): VolumeSpec {
  const { access } = spec;
  return {
    ...spec,
    access: {
      block: false,
      fsType: '',
      mountFlags: [],
      ...access,
      scope: access?.scope || 'single',
      sharing: access?.sharing || 'none',
    },
    requiredBytes: spec.driver === REPLICATED_DRIVER ? replicatedSize(spec) : spec.requiredBytes,
    availability: spec.availability || 'active',
  };
}

/** Validates a spec that `completeVolumeSpec` has returned. For an update, `stored` is the current spec. */
export function checkVolumeSpec(spec: VolumeSpec, stored?: VolumeSpec): void {
  const { name, group, driver, access } = spec;
  if (name === '') throw invalid('a cluster volume requires a name');
  checkName('volume', name);
  if (group !== '') checkName('volume group', group);
  checkLabels('labels', spec.labels);
  const error = leaseError(spec.labels);
  if (error !== undefined) throw invalid(error);
  labeledConsistency(spec.labels);
  if (driver === '' || driver === 'local') {
    throw invalid(
      `the local driver cannot create cluster volumes: use the driver ${REPLICATED_DRIVER} or a CSI driver`,
    );
  }
  if (!DRIVER_NAME.test(driver)) throw invalid(`invalid volume driver ${quoted(driver)}`);
  checkChoice('availability', spec.availability, AVAILABILITIES);
  checkChoice('scope', access?.scope ?? '', SCOPES);
  checkChoice('sharing', access?.sharing ?? '', SHARING_MODES);
  checkCapacity(spec);
  checkFieldSize('the driver options', Object.entries(spec.driverOptions).flat());
  checkFieldSize('the mount flags', [access?.fsType ?? '', ...(access?.mountFlags ?? [])]);
  checkTopologies(spec);
  checkSecrets(spec);
  checkExisting(spec, stored);
  if (driver === REPLICATED_DRIVER) checkReplicated(spec, access);
}

/** Validates the name of a volume, a group or a snapshot. */
export function checkName(kind: string, name: string): void {
  if (isVolumeName(name)) return;
  throw invalid(
    `invalid ${kind} name ${quoted(name)}: only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed, up to 200 characters`,
  );
}

export function checkCapacity({ requiredBytes, limitBytes }: VolumeSpec): void {
  if (requiredBytes < 0 || limitBytes < 0) throw invalid('the size of a volume cannot be negative');
  if (limitBytes > 0 && requiredBytes > limitBytes) {
    throw invalid(
      `the required size (${requiredBytes} bytes) exceeds the volume's limit (${limitBytes} bytes)`,
    );
  }
}

function replicatedSize({ driverOptions: { size }, requiredBytes }: VolumeSpec): number {
  if (size === undefined) return requiredBytes;
  const bytes = parseSize(size);
  if (bytes === undefined || !Number.isSafeInteger(bytes)) {
    throw invalid(`invalid volume size ${quoted(size)}: expected a size such as 10G`);
  }
  if (requiredBytes !== 0 && requiredBytes !== bytes) {
    throw invalid('the option size and the required bytes differ: specify only one of them');
  }
  return bytes;
}

function checkReplicated(spec: VolumeSpec, access: VolumeAccessMode | undefined): void {
  const { size: _, copies = '2', ...unknown } = spec.driverOptions;
  const [option] = Object.keys(unknown);
  if (option !== undefined) {
    throw invalid(`the driver ${REPLICATED_DRIVER} has no option ${quoted(option)}: use size`);
  }
  const refusals: readonly (readonly [unknown, string])[] = [
    [spec.requiredBytes === 0, 'requires a size: add --opt size=10G, for example'],
    [copies !== '2', 'always has two copies'],
    [access?.scope === 'multi', 'can be mounted on only one node at a time: use the scope single'],
    [access?.block, 'cannot be used as a block device: add --type mount'],
    [!['', 'ext4'].includes(access?.fsType ?? ''), 'always has the file system ext4'],
    [access?.mountFlags.length, 'does not support mount flags'],
    [spec.secrets.length, 'does not use secrets'],
    [VOLUME_WATCHDOG_LABEL in spec.labels, `is fenced by DRBD: remove ${VOLUME_WATCHDOG_LABEL}`],
    [spec.source, 'cannot be created from a snapshot'],
    [isExisting(spec), 'cannot attach an existing volume'],
  ];
  const reason = refusals.find(([applies]) => applies)?.[1];
  if (reason !== undefined) throw invalid(`a replicated volume ${reason}`);
}

function checkExisting(spec: VolumeSpec, stored: VolumeSpec | undefined): void {
  // A misspelled label would give the service an empty volume instead of its data.
  for (const label of stored === undefined ? Object.keys(spec.labels) : []) {
    const suggestion = nearest(label, EXISTING_LABELS);
    if (suggestion === undefined || suggestion === label) continue;
    throw invalid(`the label ${label} is unknown: did you mean ${suggestion}?`);
  }
  const given = EXISTING_LABELS.filter((label) => spec.labels[label] !== undefined);
  if (given.length > 1) throw invalid(`specify only one of the labels ${given.join(' and ')}`);
  if (given.length > 0 && spec.source !== undefined) {
    throw invalid('an existing volume cannot be created from a snapshot');
  }
  for (const label of EXISTING_LABELS) {
    const value = spec.labels[label];
    if (stored !== undefined && value !== stored.labels[label]) {
      throw invalid(`the label ${label} can be set only when the volume is created`);
    }
    if (value?.trim() === '') throw invalid(`the label ${label} requires a value`);
    checkFieldSize(`the label ${label}`, [value ?? '']);
  }
}

function checkTopologies({ requisite, preferred }: VolumeSpec): void {
  if (Math.max(requisite.length, preferred.length) > MAX_TOPOLOGIES) {
    throw invalid(`a volume can have at most ${MAX_TOPOLOGIES} required or preferred topologies`);
  }
  for (const { segments } of [...requisite, ...preferred]) {
    const texts = Object.entries(segments).flat();
    if (texts.length === 0 || texts.includes('')) {
      throw invalid('invalid topology: expected segments in the form KEY=VALUE');
    }
    checkFieldSize('the segments of a topology', texts);
  }
}

function checkSecrets({ secrets }: VolumeSpec): void {
  if (secrets.length > MAX_SECRETS) {
    throw invalid(`a volume can have at most ${MAX_SECRETS} secrets`);
  }
  const keys = new Set<string>();
  for (const { key } of secrets) {
    if (!SECRET_KEY.test(key)) {
      throw invalid(`invalid secret key ${quoted(key)}: use up to 128 of [a-zA-Z0-9_.-]`);
    }
    if (keys.has(key)) throw invalid(`the secret key ${key} is specified more than once`);
    keys.add(key);
  }
}

function checkChoice(field: string, value: string, choices: readonly string[]): void {
  if (choices.includes(value)) return;
  throw invalid(`invalid volume ${field} ${quoted(value)}: expected one of ${choices.join(', ')}`);
}

function checkFieldSize(field: string, texts: readonly string[]): void {
  if (Buffer.byteLength(texts.join('')) + texts.length <= MAX_FIELD_BYTES) return;
  throw invalid(`${field} must not exceed ${MAX_FIELD_BYTES} bytes`);
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 80));
}
