import type {
  ContainerSpec,
  Healthcheck,
  Privileges,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { healthcheckProblem } from '../../../../shared/model/container/healthcheck.ts';
import { signalNumber } from '../../../../shared/model/container/signal.ts';
import { isSysctlName } from '../../../../shared/model/container/sysctl.ts';
import { ulimitProblem } from '../../../../shared/model/container/ulimit.ts';
import { checkLabels } from '../../../../shared/model/labels.ts';
import { parseIp } from '../../../../shared/model/network/cidr.ts';
import { HOST_GATEWAY } from '../../../../shared/model/network/host-gateway.ts';
import { invalid } from '../../../model/errors.ts';
import { checkImageReference } from './image-reference.ts';
import { checkMounts, isTemplate } from './mounts.ts';

/** Validates the syntax of a container spec. References to secrets and configs are resolved in `../services/references.ts`. */
export function checkContainerSpec(spec: ContainerSpec): void {
  checkImageReference(spec.image);
  checkLabels('ContainerSpec: labels', spec.labels);
  checkEnv(spec.env);
  for (const [field, values] of [
    ['command', spec.command],
    ['args', spec.args],
  ] as const) {
    if (values.some((value) => value.includes('\0'))) {
      throw invalid(`ContainerSpec: ${field}: an argument contains a NUL byte`);
    }
  }
  checkHostname(spec.hostname);
  if (spec.dir !== '' && !spec.dir.startsWith('/')) {
    throw invalid(
      `the working directory '${spec.dir}' is invalid, it needs to be an absolute path`,
    );
  }
  if (spec.stopSignal !== '' && signalNumber(spec.stopSignal) === undefined) {
    throw invalid(`ContainerSpec: stop-signal: unknown signal ${JSON.stringify(spec.stopSignal)}`);
  }
  if ((spec.stopGracePeriodNs ?? 0) < 0) {
    throw invalid('ContainerSpec: stop-grace-period cannot be negative');
  }
  checkMounts(spec.mounts);
  checkHealthcheck(spec.healthcheck);
  checkHosts(spec.hosts);
  for (const nameserver of spec.dns?.nameservers ?? []) {
    if (parseIp(nameserver) === undefined) {
      throw invalid(`ContainerSpec: dns: ${JSON.stringify(nameserver)} is not an IP address`);
    }
  }
  checkPrivileges(spec);
  if (!['', 'default', 'process', 'hyperv'].includes(spec.isolation)) {
    throw invalid(
      `ContainerSpec: isolation ${JSON.stringify(spec.isolation)} is unknown: expected default, process or hyperv`,
    );
  }
}

function checkEnv(env: readonly string[]): void {
  for (const entry of env) {
    if (entry === '' || entry.startsWith('=')) {
      throw invalid(`ContainerSpec: env: invalid environment variable: ${JSON.stringify(entry)}`);
    }
    if (entry.includes('\0')) {
      throw invalid(
        `ContainerSpec: env: ${entry.split('=', 1)[0]?.slice(0, 64)} contains a NUL byte`,
      );
    }
  }
}

/** The kernel limits host names to 64 characters (HOST_NAME_MAX). */
function checkHostname(hostname: string): void {
  if (hostname === '' || isTemplate(hostname)) return;
  if (hostname.length > 64 || !/^[a-zA-Z0-9]([a-zA-Z0-9_.-]*[a-zA-Z0-9])?$/.test(hostname)) {
    throw invalid(
      `ContainerSpec: hostname ${JSON.stringify(hostname.slice(0, 80))} is invalid: use at most 64 characters from [a-zA-Z0-9_.-], starting and ending with [a-zA-Z0-9]`,
    );
  }
}

function checkHealthcheck(check: Healthcheck | undefined): void {
  if (check === undefined) return;
  const problem = healthcheckProblem(check, 'HealthConfig');
  if (problem !== undefined) throw invalid(`ContainerSpec: ${problem}`);
  const [testType, ...rest] = check.test;
  if (testType === undefined || testType === 'NONE') return; // The image's health check is inherited or disabled.
  if (testType !== 'CMD' && testType !== 'CMD-SHELL') {
    throw invalid(
      `ContainerSpec: health check ${JSON.stringify(testType)} is unknown: Test must begin with NONE, CMD or CMD-SHELL`,
    );
  }
  if (rest.length === 0) throw invalid(`ContainerSpec: health check ${testType} has no command`);
}

/** Swarm stores extra hosts in /etc/hosts format, with the address first and then the names. */
function checkHosts(hosts: readonly string[]): void {
  for (const line of hosts) {
    const [address = '', ...names] = line.trim().split(/\s+/);
    const isAddress = address === HOST_GATEWAY || parseIp(address) !== undefined;
    if (!isAddress || names.length === 0 || line.includes('\n')) {
      throw invalid(
        `ContainerSpec: hosts: ${JSON.stringify(line)} is invalid: expected an IP address or host-gateway, followed by host names`,
      );
    }
  }
}

function checkConfinement(privileges: Privileges | undefined): void {
  const { seccompMode = '', seccompProfile = [], apparmorMode = '' } = privileges ?? {};
  if (!['', 'default', 'unconfined', 'custom'].includes(seccompMode)) {
    throw invalid(`ContainerSpec: invalid seccomp mode ${JSON.stringify(seccompMode)}`);
  }
  if ((seccompMode === 'custom') !== seccompProfile.length > 0) {
    throw invalid('ContainerSpec: a seccomp profile requires the seccomp mode "custom"');
  }
  if (!['', 'default', 'disabled'].includes(apparmorMode)) {
    throw invalid(`ContainerSpec: invalid AppArmor mode ${JSON.stringify(apparmorMode)}`);
  }
}

function checkPrivileges(spec: ContainerSpec): void {
  checkConfinement(spec.privileges);
  for (const [field, names] of [
    ['capability-add', spec.capabilityAdd],
    ['capability-drop', spec.capabilityDrop],
  ] as const) {
    for (const name of names) {
      if (!/^(CAP_)?[A-Z]+(_[A-Z]+)*$/i.test(name)) {
        throw invalid(`ContainerSpec: ${field}: invalid capability ${JSON.stringify(name)}`);
      }
    }
  }
  for (const key of Object.keys(spec.sysctls)) {
    if (!isSysctlName(key)) {
      throw invalid(`ContainerSpec: sysctls: ${JSON.stringify(key)} is not a valid sysctl name`);
    }
  }
  for (const ulimit of spec.ulimits) {
    const problem = ulimitProblem(ulimit);
    if (problem !== undefined) throw invalid(`ContainerSpec: ${problem}`);
  }
  if (spec.oomScoreAdj < -1000 || spec.oomScoreAdj > 1000) {
    throw invalid(
      `ContainerSpec: oom-score-adj ${spec.oomScoreAdj} is out of range: must be between -1000 and 1000`,
    );
  }
}
