import { api } from './api.ts';
import { cli } from './cli.ts';
import { crash, crashLoop } from './crashes.ts';
import { dataPath } from './data-path.ts';
import { deploy, unchangedDeploy } from './deploy.ts';
import { election, equalHeartbeats, failover } from './failures.ts';
import { churn, density, idle } from './idle.ts';
import { join } from './join.ts';
import { logs } from './logs.ts';
import { routed, routedIdle } from './routed.ts';
import type { Scenario } from './scenario.ts';
import { starved } from './starved.ts';
import { first, rolling, run, tasks } from './tasks.ts';
import { volumeMove } from './volume-move.ts';

/** The scenarios in the order in which they run. `join` is last, because its hosts stay in the cluster. */
export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  idle: idle('when new'),
  first,
  density,
  rolling,
  tasks,
  run,
  rested: idle('after activity'),
  routed,
  'routed-idle': routedIdle,
  deploy,
  'deploy-unchanged': unchangedDeploy,
  logs,
  churn,
  api,
  cli,
  'volume-move': volumeMove,
  'data-path': dataPath,
  crash,
  'crash-loop': crashLoop,
  failover,
  heartbeat: equalHeartbeats,
  election,
  starved,
  join,
};
