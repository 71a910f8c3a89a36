import { MAX_LOG_TAIL } from '../../shared/docker/api/merged-log.ts';
import type { TaskLogEntryJson } from '../../shared/docker/api/task-logs.ts';
import { SeenLines } from '../../shared/model/logging/seen-lines.ts';
import { positiveInteger, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { type MergedLog, printMergedLog } from '../logs/io/merged-log.ts';
import { replicaTasks, selectLogs } from '../logs/io/selection.ts';
import { taskLineFormatter } from '../logs/task-lines.ts';
import { isTerminal } from '../output/io/output.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { shortName } from '../project/service-names.ts';
import { safeJson } from '../terminal/safe-text.ts';

export const logs = command({
  name: 'logs',
  takes: '[SERVICE...]',
  about: 'Show, search or follow the logs of a stack or of services',
  flags: {
    ...PROJECT_FLAGS,
    follow: {
      short: 'f',
      about: 'Keep printing new lines, including the lines of tasks that start later',
    },
    tail: {
      short: 'n',
      value: 'COUNT',
      about: `Number of matching lines to show from the end of the logs, at most ${MAX_LOG_TAIL} (default: all)`,
    },
    since: {
      value: 'TIME',
      about: 'Show lines since a timestamp or a relative time, for example 10m or 2d',
    },
    until: { value: 'TIME', about: 'Show lines until a timestamp or a relative time' },
    grep: {
      value: 'PATTERN',
      about: "Show only the lines that match a regular expression in Go's syntax",
    },
    exclude: {
      short: 'v',
      value: 'PATTERN',
      about: 'Omit the lines that match a regular expression',
    },
    'ignore-case': { short: 'i', about: 'Ignore case in the patterns' },
    'fixed-strings': { short: 'F', about: 'Treat the patterns as plain text' },
    index: { value: 'N', about: 'Show only the replica with this number of each named service' },
    task: { value: 'ID', many: true, about: 'Show only the task with this ID or ID prefix' },
    node: { value: 'NODE', many: true, about: 'Show only the logs from this node' },
    timestamps: { short: 't', about: 'Show the time of each line' },
    'no-log-prefix': { about: 'Do not prefix each line with the names of its task and node' },
    'no-color': { about: 'Disable colored output, like the environment variable NO_COLOR' },
  },
  waits: true,
  examples: [
    'shoal logs --follow --tail 20',
    "shoal logs web --since 1h --grep 'timeout|refused'",
    'shoal logs web --since 2d --exclude /health',
    'shoal logs --stack shop --format json',
  ],
  async run({ engine, flags, rest }) {
    const { tail = 'all', since = '', until = '', grep, exclude, format = 'table' } = flags;
    if (format !== 'table' && format !== 'json') {
      throw new UsageError(`invalid --format "${format}": expected table or json`);
    }
    if ((grep ?? exclude) === undefined && (flags['ignore-case'] || flags['fixed-strings'])) {
      throw new UsageError('--ignore-case and --fixed-strings need a pattern: add --grep PATTERN');
    }
    const index = positiveInteger('--index', flags.index);
    const ofReplica = index === 0 ? [] : await replicaTasks(engine, flags, rest, index);
    const tasks = [...(flags.task ?? []), ...ofReplica];
    const { parameters, stack } = await selectLogs(engine, flags, rest, tasks);
    const query = new URLSearchParams([...parameters]);
    for (const node of flags.node ?? []) query.append('node', node);
    if (grep !== undefined) query.set('grep', grep);
    if (exclude !== undefined) query.set('exclude', exclude);
    if (flags['ignore-case']) query.set('ignoreCase', '1');
    if (flags['fixed-strings']) query.set('fixed', '1');
    const lineOf = taskLineFormatter({
      nameOf: (service) => (stack === undefined ? service : shortName(service, stack)),
      hasPrefix: !flags['no-log-prefix'],
      hasTimestamps: flags.timestamps === true,
      hasColors: isTerminal() && !process.env.NO_COLOR && !flags['no-color'],
    });
    const log: MergedLog<TaskLogEntryJson> = {
      subject: 'the logs',
      path: `/logs?${query}`,
      seen: new SeenLines(),
      format: (entry, json) => (format === 'json' ? safeJson(json) : lineOf(entry)),
    };
    await printMergedLog(engine, log, { follow: flags.follow === true, tail, since, until });
  },
});
