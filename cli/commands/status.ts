import { command } from '../command-line/command.ts';
import { exitWith, isTerminal, printOutput } from '../output/io/output.ts';
import { projectAmong } from '../project/io/project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { membersOf } from '../project/service-names.ts';
import { readNewestRelease, readStackTasks, readStatus } from '../status/io/read-status.ts';
import { projectView } from '../status/project-view.ts';
import { EXIT_CODES, statusOf } from '../status/status.ts';
import { statusText } from '../status/status-text.ts';

export const status = command({
  name: 'status',
  about:
    'Show the nodes, stacks, operations and problems of the cluster. Exits with 3 for warnings, 4 for critical problems, and 5 if the health is unknown',
  flags: {
    all: {
      short: 'a',
      about: "Show the whole cluster even in a project's directory, and do not shorten long lists",
    },
    ...PROJECT_FLAGS,
  },
  failover: 'any-time',
  examples: ['shoal status', 'shoal status --format json'],
  async run({ engine, flags }) {
    const facts = await readStatus(engine);
    const project = await projectAmong(facts.services, flags);
    const services = project === undefined ? [] : membersOf(facts.services ?? [], project);
    // A host without a manager has only its own tasks.
    const isDeployed =
      services.length > 0 || facts.local?.Tasks.some(({ Stack }) => Stack === project);
    // A script gets the whole cluster in every directory.
    const isNarrowed = isTerminal() && !flags.all && flags.format !== 'json' && isDeployed;
    const [release, tasks] =
      project !== undefined && facts.isCurrent
        ? await Promise.all([
            readNewestRelease(engine, project),
            isNarrowed ? readStackTasks(engine, project) : undefined,
          ])
        : [undefined, isNarrowed ? [] : undefined];
    const result = statusOf({ ...facts, release }, project);
    const shown =
      tasks && result.Project ? projectView(result, result.Project, services, tasks) : result;
    // The host's clock has set the times, so the ages do not depend on this machine's clock.
    const nowMs = Date.parse(facts.problems.Now);
    printOutput(flags, { json: result, text: statusText(shown, nowMs, flags.all) });
    exitWith(EXIT_CODES[result.Health]);
  },
});
