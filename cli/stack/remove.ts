// Runs `shoal stack rm`.
import type { StackDataJson } from '../../shared/docker/api/stack-data.ts';
import { messageOf } from '../../shared/errors.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import {
  deletesValues,
  deletionLines,
  historyLines,
  keptLines,
  ownVolumes,
  pendingText,
  postponedLines,
} from '../../shared/project/preview/removal-text.ts';
import { removeStack } from '../../shared/project/steps/apply.ts';
import { printable } from '../../shared/text/text.ts';
import type { Engine } from '../engine/io/engine.ts';
import { follow } from '../follow/io/follow.ts';
import { isOutage, repeat } from '../follow/io/repeat.ts';
import { printLine, printNote, warn } from '../output/io/output.ts';
import { announceRemoval, confirmRemoval } from '../output/io/removal.ts';
import { incompleteDataWarnings } from '../service/io/initializing-tasks.ts';

export type DeletionOptions = Readonly<{ isConfirmed: boolean; timeoutMs: number }>;

const pathOf = (stack: string) => `/stacks/${encodeURIComponent(stack)}/volumes`;

/** Removes a stack, and lists the data that it leaves. */
export async function removeKeepingData(engine: Engine, stack: string): Promise<void> {
  const filter = { label: [`${STACK_LABEL}=${stack}`] };
  const warnings = await incompleteDataWarnings(engine, filter, 'removal');
  // Only the services show which volumes are external, so the list is read first.
  const data = await readData(engine, stack, 'names').catch((error: unknown) => {
    warnings.push(`cannot list the volumes that are kept: ${messageOf(error)}`);
    return undefined;
  });
  const history = await historyLines(engine, stack);
  announceRemoval(engine, `stack ${stack}`);
  const isFound = await removeObjects(engine, stack);
  printLines([...history, ...(data ? keptLines(stack, data) : [])]);
  if (!isFound) throw await notFound(engine, stack);
  warnings.forEach(warn);
}

/** Removes a stack and deletes its own volumes, after the user has confirmed their list. The stack can already be removed. */
export async function removeWithData(
  engine: Engine,
  stack: string,
  { isConfirmed, timeoutMs }: DeletionOptions,
): Promise<void> {
  const data = await readData(engine, stack, 'sizes');
  const hasData = ownVolumes(data).length > 0 || deletesValues(data);
  if (!hasData && data.Services.length === 0) {
    const isFound = await removeObjects(engine, stack);
    if (data.Pending.length > 0) return awaitDeletion(engine, stack, timeoutMs);
    if (!isFound && data.Volumes.length === 0 && !data.Values) throw await notFound(engine, stack);
    return printLines(deletionLines(stack, data));
  }
  printLines([...deletionLines(stack, data), ...(await historyLines(engine, stack))]);
  await confirmRemoval(
    engine,
    `stack ${stack}${hasData ? ' and its data' : ''}`,
    isConfirmed || !hasData,
  );
  const start = (isRetry: boolean) =>
    engine.remove(`${pathOf(stack)}?fingerprint=${data.Fingerprint}`).catch(async (error) => {
      if (!isRetry || isOutage(error)) throw error;
      // If the response to an earlier attempt was lost, the repeated request no longer matches the list.
      const left = await readData(engine, stack, 'names');
      const names = new Set(ownVolumes(data).map(({ Name }) => Name));
      if (
        deletesValues(left) ||
        left.Services.length > 0 ||
        left.Volumes.some(({ Name }) => names.has(Name))
      )
        throw error;
    });
  await repeat(start, { signal: engine.signal });
  for (const name of data.Services) printLine(`Removing service ${name}`);
  for (const { Name } of ownVolumes(data)) printLine(`Removing volume ${Name}`);
  await removeObjects(engine, stack);
  await awaitDeletion(engine, stack, timeoutMs);
}

/** Waits until only nodes that are down have copies left. */
async function awaitDeletion(engine: Engine, stack: string, timeoutMs: number): Promise<void> {
  const check = `shoal stack rm --volumes ${stack}`;
  const operation = {
    subject: `the deletion of the volumes of stack ${stack}`,
    check,
    signal: engine.signal,
  };
  const deadlineMs = performance.now() + timeoutMs;
  const last = await follow(operation, async (show) => {
    const data = await readData(engine, stack, 'pending');
    const open = data.Pending.filter(({ NodeDown }) => !NodeDown).map(pendingText);
    if (open.length === 0) return data;
    if (performance.now() > deadlineMs)
      throw new Error(
        [
          `the deletion has not finished, and the managers continue it. To wait again, run "${check}"`,
          ...open,
        ].join('\n'),
      );
    show(open.map((text) => `deleting ${text}`).join('\n'));
    return undefined;
  });
  postponedLines(last).forEach(warn);
}

function removeObjects(engine: Engine, stack: string): Promise<boolean> {
  return removeStack(
    engine,
    stack,
    (what) => printLine(`Removing ${what}`),
    (reason) => warn(`${reason}, so it was kept`),
  );
}

function readData(engine: Engine, stack: string, detail: string): Promise<StackDataJson> {
  return engine.get(`${pathOf(stack)}?detail=${detail}`);
}

/** Prints on stderr, because scripts read stdout. */
function printLines(lines: readonly string[]): void {
  if (lines.length > 0) printNote(`${lines.map(printable).join('\n')}\n`);
}

/** A stack can follow a branch before it has any object, and a later commit would still create it. */
async function notFound(engine: Engine, stack: string): Promise<Error> {
  const follows = await engine.get(`/stacks/${encodeURIComponent(stack)}/git`).then(
    () => true,
    () => false,
  );
  return new Error(
    follows
      ? `stack "${stack}" has no services, but still follows a Git branch: run "shoal git unfollow --stack ${stack}"`
      : `stack "${stack}" not found: see "shoal stack ls"`,
  );
}
