import { accountTexts, overfullText } from '../../shared/dashboard/account-text.ts';
import type { ExplanationJson, NodeAccountJson } from '../../shared/docker/api/advice.ts';
import { printable } from '../../shared/text/text.ts';
import type { Output } from '../autoscale/autoscale.ts';
import type { Engine } from '../engine/io/engine.ts';
import { table } from '../terminal/table.ts';

type PlannedJson = Readonly<{ Name: string; From?: string; To?: string; Reason?: string }>;

/** The response of `POST /services/plan` and `POST /services/{id}/plan`. */
export type PlanJson = Readonly<{
  ServiceName: string;
  Tasks: readonly PlannedJson[];
  /** Tasks of other services that would be preempted. */
  Displaced?: readonly PlannedJson[];
  MoreTasks: number;
  Kept: number;
  Note?: string;
}>;

export function explainPlacement(engine: Engine, name: string): Promise<ExplanationJson> {
  return engine.get<ExplanationJson>(`/services/${encodeURIComponent(name)}/explain`);
}

/** Formats why each task was placed on its node or is pending, and whether each node could accept another task. */
export function placementText(explained: ExplanationJson): string {
  const { ServiceName, Nodes, Tasks, MoreTasks, Rebalancing } = explained;
  const tasks = table(
    ['TASK', 'STATE', 'NODE', 'WHY'],
    Tasks.map(({ Name, State, Hostname = '', Reason }) => [Name, State, Hostname, Reason]),
  );
  const more = MoreTasks > 0 ? `and ${MoreTasks} more\n` : '';
  const nodes = table(
    ['NODE', 'TASKS', `OF ${ServiceName}`, 'EXPECTED MEMORY', 'TAKES ONE MORE'],
    Nodes.map(({ Hostname, Tasks: all, TasksOfService: own, Refusal, Next, Account }) => [
      Hostname,
      String(all),
      String(own),
      expectedText(Account),
      Refusal === undefined
        ? `yes${Next ? ', preferred for the next task' : ''}`
        : `no: ${Refusal}`,
    ]),
  );
  const moves = Rebalancing === undefined ? '' : `\nRebalancing: ${Rebalancing}\n`;
  const canary = explained.Canary === undefined ? '' : `\nCanary: ${explained.Canary}\n`;
  const kills = explained.KilledTasks === undefined ? '' : `\nWarning: ${explained.KilledTasks}\n`;
  const data = explained.OneCopy === undefined ? '' : `\nData: ${explained.OneCopy}\n`;
  const first = Tasks.length === 0 ? `${ServiceName} has no tasks\n` : `${tasks}${more}`;
  const failed = explained.FailedUpdate ? `\nFailed update: ${explained.FailedUpdate}\n` : '';
  const size = explained.ExpectedSize
    ? `Expected memory per task: ${explained.ExpectedSize}\n\n`
    : '';
  const overfull = Nodes.filter(({ TasksOfService }) => TasksOfService > 0)
    .flatMap(({ Hostname, Account }) => overfullText(printable(Hostname), Account) ?? [])
    .map((text) => `\nWarning: ${text}\n`);
  return `${first}\n${size}${nodes}${overfull.join('')}${data}${moves}${canary}${failed}${kills}`;
}

function expectedText(account: NodeAccountJson | undefined): string {
  const { expected, capacity } = accountTexts(account);
  return account?.ExpectedBytes === undefined ? expected : `${expected} of ${capacity}`;
}

export function plansOutput(plans: readonly PlanJson[]): Output {
  return { json: plans, text: plans.map(planText).join('\n') };
}

function planText({ ServiceName, Tasks, Displaced = [], MoreTasks, Kept, Note }: PlanJson): string {
  const count = Tasks.length + MoreTasks;
  const unchanged = Kept === 0 ? '' : `, ${Kept} ${Kept === 1 ? 'is unchanged' : 'are unchanged'}`;
  const lines = [
    `${ServiceName}: ${count} ${count === 1 ? 'task changes' : 'tasks change'}${unchanged}`,
  ];
  if (Tasks.length > 0) {
    const rows = Tasks.map(({ Name, From = '-', To, Reason }) => [
      Name,
      From,
      To ?? (Reason === undefined ? '-' : `pending: ${Reason}`),
    ]);
    lines.push(table(['TASK', 'NOW', 'THEN'], rows).trimEnd());
  }
  if (MoreTasks > 0) lines.push(`and ${MoreTasks} more`);
  for (const { Name, From, Reason } of Displaced)
    lines.push(`${Name} on ${From} would be preempted: ${Reason}`);
  if (Note !== undefined) lines.push(`The update would not complete: ${Note}`);
  return `${lines.join('\n')}\n`;
}
