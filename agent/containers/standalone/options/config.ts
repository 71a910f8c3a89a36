import type { Healthcheck } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  flag,
  int64,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  texts,
} from '../../../../shared/json/codec.ts';
import { healthcheck } from '../../common/docker-json.ts';
import { command, nameSet } from './json.ts';

/** The `Config` part of `POST /containers/create`. */
export type ConfigRequest = {
  hostname: string;
  domainname: string;
  user: string;
  attachStdin: boolean;
  attachStdout: boolean;
  attachStderr: boolean;
  exposedPorts: string[];
  tty: boolean;
  openStdin: boolean;
  stdinOnce: boolean;
  env: string[];
  cmd: string[];
  healthcheck: Healthcheck | undefined;
  image: string;
  volumes: string[];
  workingDir: string;
  entrypoint: string[];
  networkDisabled: boolean;
  /** Sent by older clients. Newer ones set a MAC address per network. */
  macAddress: string;
  labels: { [key: string]: string };
  onBuild: string[];
  shell: string[];
  stopSignal: string;
  /** The stop timeout in seconds. */
  stopTimeout: number | undefined;
};

export const config = struct<ConfigRequest>({
  hostname: ['Hostname', text],
  domainname: ['Domainname', text],
  user: ['User', text],
  attachStdin: ['AttachStdin', flag],
  attachStdout: ['AttachStdout', flag],
  attachStderr: ['AttachStderr', flag],
  exposedPorts: ['ExposedPorts', sparse(nameSet)],
  tty: ['Tty', flag],
  openStdin: ['OpenStdin', flag],
  stdinOnce: ['StdinOnce', flag],
  env: ['Env', texts],
  cmd: ['Cmd', command],
  healthcheck: ['Healthcheck', maybe(healthcheck)],
  image: ['Image', text],
  volumes: ['Volumes', nameSet],
  workingDir: ['WorkingDir', text],
  entrypoint: ['Entrypoint', command],
  networkDisabled: ['NetworkDisabled', sparse(flag)],
  macAddress: ['MacAddress', sparse(text)],
  onBuild: ['OnBuild', texts],
  shell: ['Shell', sparse(command)],
  labels: ['Labels', textMap],
  stopSignal: ['StopSignal', sparse(text)],
  stopTimeout: ['StopTimeout', maybe(int64)],
});
