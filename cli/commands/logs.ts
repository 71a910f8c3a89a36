import { MAX_LOG_TAIL } from '../../shared/docker/api/merged-log.ts';
import type { TaskLogEntryJson } from '../../shared/docker/api/task-logs.ts';
import { SeenLines } from '../../shared/model/logging/seen-lines.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { type MergedLog, printMergedLog } from '../logs/io/merged-log.ts';
import { selectLogs } from '../logs/io/selection.ts';
import { safeJson, taskLineFormatter } from '../logs/task-lines.ts';
import { isTerminal } from '../output/io/output.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { shortName } from '../project/service-names.ts';

export const logs = command({
  name: 'logs',
  takes: '[SERVICE...]',
  about: 'Show, search or follow the logs of a stack or of services',
  flags: {
    ...PROJECT_FLAGS,
    follow: { short: 'f', about: 'Keep printing new lines, also those of new tasks' },
    tail: {
      short: 'n',
      value: 'COUNT',
      about: `Show only the last matching lines, at most ${MAX_LOG_TAIL} (default: all)`,
    },
    since: {
      value: 'TIME',
      about: 'Show lines since a timestamp or a relative time, for example 10m',
    },
    until: { value: 'TIME', about: 'Show lines until a timestamp or a relative time' },
    grep: {
      value: 'PATTERN',
      about: "Show only the lines that match a regular expression in Go's syntax",
    },
    'ignore-case': { short: 'i', about: 'Ignore case in the pattern' },
    'fixed-strings': { short: 'F', about: 'Treat the pattern as plain text' },
    task: { value: 'ID', many: true, about: 'Show only the task with this ID or ID prefix' },
    node: { value: 'NODE', many: true, about: 'Read only this node' },
    timestamps: { short: 't', about: 'Show the time of each line' },
    'no-log-prefix': { about: 'Omit the task and the node of each line' },
  },
  waits: true,
  examples: [
    'shoal logs --follow --tail 20',
    "shoal logs web --since 1h --grep 'timeout|refused'",
    'shoal logs --stack shop --format json',
  ],
  async run({ engine, flags, rest }) {
    const { tail = 'all', since = '', until = '', grep, format = 'table' } = flags;
    if (format !== 'table' && format !== 'json') {
      throw new UsageError(`invalid --format "${format}": expected table or json`);
    }
    if (grep === undefined && (flags['ignore-case'] || flags['fixed-strings'])) {
      throw new UsageError('--ignore-case and --fixed-strings need a pattern: add --grep PATTERN');
    }
    const { parameters, stack } = await selectLogs(engine, flags, rest, flags.task ?? []);
    const query = new URLSearchParams([...parameters]);
    for (const node of flags.node ?? []) query.append('node', node);
    if (grep !== undefined) query.set('grep', grep);
    if (flags['ignore-case']) query.set('ignoreCase', '1');
    if (flags['fixed-strings']) query.set('fixed', '1');
    const lineOf = taskLineFormatter({
      nameOf: (service) => (stack === undefined ? service : shortName(service, stack)),
      hasPrefix: !flags['no-log-prefix'],
      hasTimestamps: flags.timestamps === true,
      hasColors: isTerminal() && !process.env.NO_COLOR,
    });
    const log: MergedLog<TaskLogEntryJson> = {
      subject: 'the logs',
      path: `/logs?${query}`,
      unsupported: 'this manager cannot search logs: upgrade it, or use "shoal service logs"',
      seen: new SeenLines(),
      format: (entry, json) => (format === 'json' ? safeJson(json) : lineOf(entry)),
    };
    await printMergedLog(engine, log, { follow: flags.follow === true, tail, since, until });
  },
});
