import type { ProblemJson } from '../docker/api/problems.ts';

/** Problems that have one remedy. */
export type ProblemGroup = Readonly<{ remedy: string; problems: readonly ProblemJson[] }>;

/** Groups problems by their remedy. A group has the position of its first problem, and a problem without a remedy stays alone. */
export function problemGroups(problems: readonly ProblemJson[]): ProblemGroup[] {
  const groups = Map.groupBy(problems, (problem) => problem.Remedy || problem);
  return [...groups].map(([key, members]) => ({
    remedy: typeof key === 'string' ? key : '',
    problems: members,
  }));
}
