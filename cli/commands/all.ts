import type { Command, Group } from '../command-line/command.ts';
import { address } from './address.ts';
import { alert } from './alert.ts';
import { attach } from './attach.ts';
import { audit } from './audit.ts';
import { backup } from './backup.ts';
import { cert } from './cert.ts';
import { cluster } from './cluster.ts';
import { completion } from './completion.ts';
import { compose } from './compose.ts';
import { context } from './context.ts';
import { cp } from './cp.ts';
import { dashboard } from './dashboard.ts';
import { dns } from './dns.ts';
import { doctor } from './doctor.ts';
import { env } from './env.ts';
import { events } from './events.ts';
import { exec } from './exec.ts';
import { git } from './git.ts';
import { local } from './host.ts';
import { image } from './image.ts';
import { info } from './info.ts';
import { login, logout } from './login.ts';
import { logs } from './logs.ts';
import { migrate } from './migrate.ts';
import { network } from './network.ts';
import { node } from './node.ts';
import { portForward } from './port-forward.ts';
import { deploy, rollback, scale } from './project.ts';
import { ps } from './ps.ts';
import { restart } from './restart.ts';
import { rollout } from './rollout.ts';
import { route } from './route.ts';
import { run } from './run.ts';
import { config, secret } from './secret-config.ts';
import { service } from './service.ts';
import { stack } from './stack.ts';
import { status } from './status.ts';
import { token } from './token.ts';
import { top } from './top.ts';
import { user } from './user.ts';
import { volume } from './volume.ts';

/** All commands, in the order in which the help lists them. */
export const COMMANDS: readonly (Command | Group)[] = [
  context,
  deploy,
  status,
  rollback,
  restart,
  scale,
  run,
  env,
  git,
  cluster,
  node,
  service,
  rollout,
  stack,
  exec,
  attach,
  cp,
  portForward,
  secret,
  config,
  network,
  route,
  cert,
  dns,
  address,
  volume,
  top,
  dashboard,
  alert,
  user,
  token,
  audit,
  events,
  backup,
  compose,
  info,
  doctor,
  ps,
  image,
  // Before a command's name, a short flag has its first meaning in this list. `-t` must remain that of `image build`.
  logs,
  login,
  logout,
  migrate,
  local,
  completion,
];
