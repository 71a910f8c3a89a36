const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/;
const MAX_NAME_LENGTH = 200; // A volume name becomes a directory name, which is limited to 255 bytes.
/** A longer name is cut when its volume is set aside, so that the suffix fits. */
const MAX_KEPT_LENGTH = 170;

/** Reports whether a volume name is valid. A valid name is a single path component and cannot be `..`. */
export function isVolumeName(name: string): boolean {
  return name.length <= MAX_NAME_LENGTH && NAME.test(name);
}

/** Returns a name such as `data-outdated-20261226-2301`. An `attempt` above 1 is appended. */
export function setAsideName(
  name: string,
  nowMs: number,
  attempt: number,
  precision?: 'seconds',
): string {
  const suffix = setAsideSuffix(nowMs, precision);
  return `${name.slice(0, MAX_KEPT_LENGTH)}${suffix}${attempt > 1 ? `-${attempt}` : ''}`;
}

/** Returns the name for a written anonymous volume whose slot continues with the volume `name`, which lacks its files. */
export function unmergedName(name: string, nowMs: number, attempt: number): string {
  return setAsideName(name, nowMs, attempt).replace(/-outdated(?=-\d{8}[\d-]*$)/, '-unmerged');
}

/** Reports whether a name is a result of `unmergedName`. With `serviceId`, only the volumes of that service count. */
export function isUnmergedName(name: string, serviceId?: string): boolean {
  // The name of a kept mount contains the start of its service's id.
  const isOwn = serviceId === undefined || name.includes(`-${serviceId.slice(0, 12)}-`);
  return isOwn && /_anon-.*-unmerged-\d{8}[\d-]*$/.test(name);
}

/** Returns the name of the volume that receives the new content of another one. */
export function stagedName(name: string, id: string): string {
  return `${name.slice(0, MAX_KEPT_LENGTH)}-new-${id.slice(-8)}`;
}

/** Returns the name that a set-aside volume had, or undefined if the name is not that of such a volume. */
export function nameBeforeSetAside(name: string): string | undefined {
  const original = /^(.+)-outdated-\d{8}[\d-]*$/.exec(name)?.[1];
  return original !== undefined && original.length < MAX_KEPT_LENGTH ? original : undefined;
}

export function setAsideSuffix(nowMs: number, precision?: 'seconds'): string {
  const time = new Date(nowMs).toISOString().slice(0, precision ? 19 : 16);
  return `-outdated-${time.replace(/[-:]/g, '').replace('T', '-')}`;
}
