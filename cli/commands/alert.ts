import { causeText, objectText } from '../../shared/dashboard/problem-text.ts';
import { command, type Group } from '../command-line/command.ts';
import { readProblems } from '../engine/io/problems.ts';
import { printList, warn } from '../output/io/output.ts';
import { ageText } from '../terminal/table.ts';
import { sinkAdd, sinkLs, sinkRm, sinkTest } from './alert-sink.ts';

const ls = command({
  name: 'ls',
  about:
    "List the active alerts. Each current problem of the cluster is an alert, even if a sink's filter excludes it",
  examples: ['shoal alert ls', 'shoal alert ls --format json'],
  async run({ engine, flags }) {
    const { Problems, Now, Current } = await readProblems(engine);
    printList(flags, Problems, {
      headings: ['SEVERITY', 'KIND', 'OBJECT', 'FOR', 'CAUSE'],
      rows: Problems.map((problem) => [
        problem.Severity,
        problem.Kind,
        objectText(problem),
        ageText(Date.parse(Now) - Date.parse(problem.Since)),
        causeText(problem),
      ]),
    });
    if (!Current) warn('this manager cannot reach a leader, so the list may be outdated');
  },
});

export const alert: Group = {
  name: 'alert',
  about: 'List alerts, and send them to Slack, Discord, ntfy or email (managers only)',
  commands: [ls, sinkAdd, sinkLs, sinkTest, sinkRm],
};
