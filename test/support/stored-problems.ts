import { createAction, removeAction } from '../../manager/store/tables.ts';
import { Alert } from '../../shared/gen/shoal/v1/objects.ts';
import type { ProblemKind } from '../../shared/problems/kinds.ts';
import { problemId } from '../../shared/problems/problem.ts';
import type { EngineHost } from './engine-host.ts';

type Subject = Readonly<{ id: string; name: string; stack?: string }>;

/** Stores a problem as the leader does, with the defaults of its kind. Returns a function that ends the problem. */
export async function storeProblem(
  { writer }: EngineHost,
  kind: ProblemKind,
  { id: subjectId, name: subjectName, stack = '' }: Subject,
  message: string,
): Promise<() => Promise<void>> {
  const id = problemId(kind, subjectId);
  const alert = Alert.fromPartial({
    id,
    kind,
    subjectId,
    subjectName,
    message,
    details: { stack },
  });
  await writer.write([createAction('alert', alert)]);
  return async () => void (await writer.write([removeAction('alert', id)]));
}
