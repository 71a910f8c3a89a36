import { parseSize } from '../../../../shared/docker/size.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { healthcheckProblem } from '../../../../shared/model/container/healthcheck.ts';
import { signalNumber } from '../../../../shared/model/container/signal.ts';
import { isSysctlName } from '../../../../shared/model/container/sysctl.ts';
import { ulimitProblem } from '../../../../shared/model/container/ulimit.ts';
import {
  checkLogDriver,
  isCachedLog,
  isLogDriver,
  isLogOption,
  isLogPlugin,
  isRetentionLogOption,
  UNLIMITED_LOG,
} from '../../../../shared/model/logging/log-driver.ts';
import { logNumber } from '../../../../shared/model/logging/log-number.ts';
import { isForwardingOption } from '../../../../shared/model/logging/log-options.ts';
import { checkLogPatterns } from '../../../../shared/model/logging/log-patterns.ts';
import { parseIp } from '../../../../shared/model/network/cidr.ts';
import { HOST_GATEWAY } from '../../../../shared/model/network/host-gateway.ts';
import { OCI_RUNTIMES } from '../../runtime/options.ts';
import { capabilities } from '../../runtime/security/capabilities.ts';
import { parseDeviceRule } from '../../runtime/spec/devices.ts';
import type { RestartPolicy } from '../../runtime/standalone-record.ts';
import type { ConfigRequest } from './config.ts';
import type { HostConfigRequest } from './host-config.ts';

/** Validates the `Config` part of a request. Throws ShoalError `invalid-argument` with Docker's messages. */
export function checkConfig(config: ConfigRequest): void {
  const { env, workingDir, stopSignal, healthcheck } = config;
  rejectIf(
    workingDir !== '' && !workingDir.startsWith('/'),
    `the working directory '${workingDir}' is invalid, it needs to be an absolute path`,
  );
  rejectIf(
    stopSignal !== '' && signalNumber(stopSignal) === undefined,
    `invalid signal: ${stopSignal}`,
  );
  const wrong = env.find((entry) => entry === '' || entry.startsWith('='));
  rejectIf(wrong !== undefined, `invalid environment variable: ${wrong}`);
  const problem = healthcheck && healthcheckProblem(healthcheck, 'Healthcheck');
  if (problem !== undefined) throw invalidArgument(problem);
  for (const port of config.exposedPorts) {
    rejectIf(!isPort(port), `invalid port specification: ${JSON.stringify(port)}`);
  }
}

const MODES = {
  IPC: ['', 'none', 'private', 'shareable', 'host'],
  PID: ['', 'host'],
  UTS: ['', 'host'],
  'cgroup namespace': ['', 'host', 'private'],
};

/** Validates the `HostConfig` part of a request, and rejects options that Linux or Shoal does not support. */
export function checkHostConfig(config: ConfigRequest, requested: HostConfigRequest): void {
  checkRestartPolicy(requested.restartPolicy);
  rejectIf(
    requested.autoRemove && requested.restartPolicy.name !== 'no',
    "can't create 'AutoRemove' container with restart policy",
  );
  for (const [field, names] of [
    ['CapAdd', requested.capAdd],
    ['CapDrop', requested.capDrop],
  ] as const) {
    try {
      capabilities(names, []);
    } catch (error) {
      throw invalidArgument(`invalid ${field}: ${(error as Error).message}`);
    }
  }
  for (const limit of requested.ulimits) {
    const problem = ulimitProblem(limit);
    if (problem !== undefined) throw invalidArgument(problem);
  }
  for (const name of Object.keys(requested.sysctls)) {
    rejectIf(!isSysctlName(name), `${JSON.stringify(name)} is not a valid sysctl name`);
  }
  rejectIf('' in requested.annotations, EMPTY_ANNOTATION);
  for (const host of requested.extraHosts) checkExtraHost(host);
  for (const server of requested.dns) {
    rejectIf(parseIp(server) === undefined, `bad nameserver address: ${server}`);
  }
  checkPorts(requested);
  checkNamespaces(config, requested);
  for (const { cgroupPermissions } of requested.devices) {
    rejectIf(!/^[rwm]*$/.test(cgroupPermissions), `invalid device mode: ${cgroupPermissions}`);
  }
  requested.deviceCgroupRules.forEach(parseDeviceRule);
  checkDeviceRequests(requested);
  rejectIf(requested.shmSize < 0, 'SHM size can not be less than 0');
  rejectIf(
    Math.abs(requested.oomScoreAdj) > 1000,
    `Invalid value ${requested.oomScoreAdj}, range for oom score adj is [-1000, 1000]`,
  );
  rejectIf(
    !['', 'default'].includes(requested.isolation),
    `invalid isolation '${requested.isolation}' on linux`,
  );
  // Each name selects this host's OCI runtime, because clients request `runc` when they mean the default.
  rejectIf(
    !['', ...OCI_RUNTIMES, 'io.containerd.runc.v2'].includes(requested.runtime),
    `unknown or invalid runtime name: ${requested.runtime}`,
  );
  checkStorage(requested.storageOpt);
  const { type: name, config: options } = requested.logConfig;
  rejectIf(
    name !== '' && !isLogDriver(name) && !isLogPlugin(name) && !MISSING_LOG_DRIVERS.includes(name),
    `logger: no log driver named '${name}' is registered`,
  );
  checkLogDriver('LogConfig', { name, options });
  checkLogPatterns('LogConfig', options);
  if (isCachedLog(name)) return;
  // Without a driver name, the host's default applies. Its options are validated later, when the driver is known.
  const isKnown = (option: string) =>
    isLogOption(option) || (name === '' && isForwardingOption(option));
  const unknown = Object.keys(options).find((option) => !isKnown(option));
  rejectIf(
    unknown !== undefined,
    `unknown log opt '${unknown}' for ${name || 'json-file'} log driver`,
  );
  const wrong = Object.entries(options).find(
    ([option, value]) =>
      isRetentionLogOption(option) && value !== UNLIMITED_LOG && !logNumber(option, value),
  );
  rejectIf(
    wrong !== undefined,
    `invalid value for ${wrong?.join(': ')}: expected a size such as 10m`,
  );
}

/**
 * Validates `--storage-opt`. File system support for the size limit is checked when the container's layer is created.
 */
function checkStorage(options: HostConfigRequest['storageOpt']): void {
  for (const [name, value] of Object.entries(options)) {
    rejectIf(name.toLowerCase() !== 'size', `Unknown option ${name}`);
    rejectIf(!parseSize(value), `invalid size: '${value}': expected a size such as size=10G`);
  }
}

/** Docker log drivers that Shoal lacks. They are rejected as unsupported instead of unknown. */
const MISSING_LOG_DRIVERS = ['etwlogs'];

const EMPTY_ANNOTATION =
  'invalid Annotations: the empty string is not permitted as an annotation key';

export function checkRestartPolicy({ name, maximumRetryCount }: RestartPolicy): void {
  const refuse = (why: string) =>
    invalidArgument(`invalid restart policy: maximum retry count ${why}`);
  if (maximumRetryCount < 0) throw refuse('cannot be negative');
  if (maximumRetryCount !== 0 && name !== 'on-failure') {
    throw refuse("can only be used with 'on-failure'");
  }
}

/** Validates an `--add-host` value of the form `NAME:ADDRESS`. */
function checkExtraHost(host: string): void {
  const [, name = '', address = ''] = /^([^:]*):(.*)$/.exec(host) ?? [];
  rejectIf(name === '', `bad format for add-host: ${JSON.stringify(host)}`);
  rejectIf(
    address !== HOST_GATEWAY && parseIp(address) === undefined,
    `invalid IP address in add-host: ${JSON.stringify(address)}`,
  );
}

function checkPorts({ portBindings }: HostConfigRequest): void {
  for (const [port, bindings] of Object.entries(portBindings)) {
    rejectIf(!isPort(port), `invalid port specification: ${JSON.stringify(port)}`);
    for (const { hostIp, hostPort } of bindings) {
      rejectIf(
        hostPort !== '' && portRange(hostPort) === undefined,
        `invalid port specification: ${JSON.stringify(hostPort)}`,
      );
      rejectIf(hostIp !== '' && parseIp(hostIp) === undefined, `invalid IP address: ${hostIp}`);
    }
  }
}

function checkNamespaces(config: ConfigRequest, requested: HostConfigRequest): void {
  const modes = [
    ['IPC', requested.ipcMode],
    ['PID', requested.pidMode],
    ['UTS', requested.utsMode],
    ['cgroup namespace', requested.cgroupnsMode],
  ] as const;
  for (const [kind, mode] of modes) {
    const isOther = (kind === 'IPC' || kind === 'PID') && /^container:./.test(mode);
    rejectIf(!isOther && !MODES[kind].includes(mode), `invalid ${kind} mode: ${mode}`);
  }
  rejectIf(
    !['', 'host'].includes(requested.usernsMode),
    `invalid USER mode: ${requested.usernsMode}: user namespace remapping is not enabled on this host; use --user`,
  );
  rejectIf(
    requested.utsMode === 'host' && config.hostname !== '',
    'conflicting options: hostname and the UTS mode',
  );
  rejectIf(
    requested.utsMode === 'host' && config.domainname !== '',
    'conflicting options: domainname and the UTS mode',
  );
  rejectIf(
    requested.networkMode === 'host' && requested.links.length > 0,
    "conflicting options: host type networking can't be used with links. This would result in undefined behavior",
  );
  if (!/^container(:|$)/.test(requested.networkMode)) return;
  const conflicts = [
    [!/^container:./.test(requested.networkMode), NO_SUCH_FORM],
    [config.hostname !== '', 'hostname and the network mode'],
    [
      requested.links.length > 0,
      "container type network can't be used with links. This would result in undefined behavior",
    ],
    [requested.dns.length > 0, 'dns and the network mode'],
    [requested.extraHosts.length > 0, 'custom host-to-IP mapping and the network mode'],
    [
      Object.keys(requested.portBindings).length > 0 || requested.publishAllPorts,
      'port publishing and the container type network mode',
    ],
    [config.exposedPorts.length > 0, 'port exposing and the container type network mode'],
  ] as const;
  for (const [is, what] of conflicts) {
    rejectIf(is, what === NO_SUCH_FORM ? what : `conflicting options: ${what}`);
  }
}

const NO_SUCH_FORM = 'invalid network mode: invalid container format container:<name|id>';

function checkDeviceRequests({ deviceRequests }: HostConfigRequest): void {
  for (const { driver, count, deviceIds, capabilities: wanted, options } of deviceRequests) {
    if (driver === 'cdi') {
      rejectIf(count !== 0, 'unexpected count in CDI device request');
      rejectIf(Object.keys(options).length > 0, 'unexpected options in CDI device request');
      continue;
    }
    rejectIf(
      count !== 0 && deviceIds.length > 0,
      'cannot set both Count and DeviceIDs on device request',
    );
    const sets = wanted.map((set) => `[${set.join(' ')}]`).join(' ');
    rejectIf(
      !['', 'nvidia', 'amd'].includes(driver) || !wanted.some((set) => set.includes('gpu')),
      `could not select device driver ${JSON.stringify(driver)} with capabilities: [${sets}]`,
    );
  }
}

/** Reports whether the text is a port such as `80` or `80/udp`. */
function isPort(port: string): boolean {
  const [, number] = /^(\d+)(\/(tcp|udp|sctp))?$/.exec(port) ?? [];
  return number !== undefined && Number(number) > 0 && Number(number) <= 65_535;
}

/** Parses a port or range such as `8000` or `8000-8010`. */
export function portRange(text: string): { first: number; last: number } | undefined {
  const [, low, high = low] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  const [first, last] = [Number(low), Number(high)];
  return low === undefined || first > last || last > 65_535 ? undefined : { first, last };
}

function rejectIf(isInvalid: boolean, message: string): void {
  if (isInvalid) throw invalidArgument(message);
}

function invalidArgument(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
