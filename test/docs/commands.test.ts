// Checks the commands and the Compose examples of the guides without a cluster. test/e2e/tutorial.test.ts runs them.
import { readdirSync } from 'node:fs';
import test from 'ava';
import { checkedServiceSpec } from '../../agent/api/engine/routes/services.ts';
import { readCommandLine } from '../../cli/command-line/io/command-line.ts';
import { lookUp, namedCommands } from '../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { buildsOfCompose } from '../../cli/stack/load/builds.ts';
import {
  checkServiceSpec,
  completeServiceSpec,
} from '../../manager/api/control/validation/service-spec.ts';
import { messageOf } from '../../shared/errors.ts';
import { routeErrors } from '../../shared/model/http/routes.ts';
import { labelWarnings } from '../../shared/model/service/service-labels.ts';
import { noteText } from '../../shared/project/compose/check.ts';
import { splitCommand } from '../../shared/project/compose/command-words.ts';
import { parseYaml } from '../../shared/project/compose/io/yaml.ts';
import { loadCompose } from '../../shared/project/compose/load.ts';
import { ALL_COMPOSE } from '../../shared/project/compose/meaning.ts';
import { readStack } from '../../shared/project/compose/stack.ts';
import { withBuiltImages } from '../../shared/project/resolve/built-images.ts';
import { EXAMPLES, MAIN_PATH } from '../e2e/tables/examples.ts';
import { BEFORE_LANES, LANES, NOT_RUN } from '../e2e/tables/guides.ts';
import {
  codeBlocks,
  codeSpans,
  composeFileOf,
  invocations,
  readPage,
  scriptLines,
} from '../support/manual.ts';

const GUIDES = readdirSync(new URL('../../docs/guides', import.meta.url))
  .filter((name) => name.endsWith('.md'))
  .map((name) => name.replace(/\.md$/, ''));
const PAGES = [
  'README.md',
  'docs/tutorial.md',
  ...GUIDES.map((name) => `docs/guides/${name}.md`),
  ...EXAMPLES.flatMap(({ page }) => page ?? []),
];

/** The pages that can show commands of Docker's client, each with the reason. */
const PAGES_WITH_DOCKER: Readonly<Record<string, string>> = {
  'README.md': 'It compares the speed of "docker run" with that on Docker.',
  'docs/guides/build.md': 'It describes the support for buildx.',
  'docs/guides/containers.md': "Only Docker's client starts standalone containers.",
  'docs/guides/move-from-docker.md': 'Its reader still runs Docker.',
  'docs/guides/plugins.md': "Only Docker's client installs managed plugins.",
  'examples/django/README.md': 'The same files also run with Docker Compose.',
};

/** Returns the arguments of each invocation of a program in a page's code blocks and code spans. */
function commandsOf(program: string, page: string): string[] {
  const lines = [...codeBlocks(page).flatMap(({ text }) => scriptLines(text)), ...codeSpans(page)];
  return lines.flatMap((line) => invocations(program, line));
}

/** Returns the reason why a guide must not show these arguments of `shoal`, if there is one. */
function commandError(line: string): string | undefined {
  const args = splitCommand(line)?.words;
  if (args === undefined) return 'a quote is not closed';
  // cli/main.ts handles the relay before it parses the arguments.
  if (args[0] === 'relay') return undefined;
  try {
    readCommandLine(args, COMMANDS);
    return undefined;
  } catch (error) {
    // The text can refer to a group of commands.
    return args.join(' ') === lookUp(args, namedCommands(COMMANDS)).path
      ? undefined
      : messageOf(error);
  }
}

/** Converts a Compose file and validates its services as a manager does. Returns the error or the warnings. */
function composeProblems(text: string): string[] {
  try {
    const { tree, notes } = loadCompose([parseYaml(text, 'compose.yaml', '/shop')], {
      variables: {},
      profiles: [],
      files: { parse: (path, base) => parseYaml('', path, base), text: () => '' },
      unset: () => 'example',
    });
    const builds = buildsOfCompose(tree, 'shop', {});
    const images = new Map(builds.map(({ service }) => [service, 'built:1']));
    const { services } = readStack(withBuiltImages(tree, builds, images, ALL_COMPOSE), 'shop');
    return [
      ...notes.map(noteText),
      ...services.flatMap((service) => {
        const labels = service.Labels ?? {};
        checkServiceSpec(completeServiceSpec(checkedServiceSpec(withFileIds(service))));
        return [...routeErrors(labels), ...labelWarnings(labels)];
      }),
    ];
  } catch (error) {
    return [messageOf(error)];
  }
}

/** Returns a copy of a spec with the ids that a deployment adds once it has created the secrets and configs. */
function withFileIds(spec: unknown): unknown {
  return JSON.parse(JSON.stringify(spec), (key, value) =>
    key === 'SecretID' || key === 'ConfigID' ? 'a'.repeat(25) : value,
  );
}

test('every shoal command in the guides is valid', (t) => {
  const commands = PAGES.flatMap((page) =>
    commandsOf('shoal', readPage(page)).map((line) => ({ page, line, error: commandError(line) })),
  );
  t.true(commands.length > PAGES.length);
  t.deepEqual(
    commands.filter(({ error }) => error !== undefined),
    [],
  );
});

test('only the pages about Docker show docker commands', (t) => {
  for (const page of PAGES) {
    const commands = commandsOf('docker', readPage(page));
    if (page in PAGES_WITH_DOCKER) t.not(commands.length, 0, `${page} needs its exception`);
    else t.deepEqual(commands, [], page);
  }
});

test('every Compose example in the guides is accepted without a warning', (t) => {
  const files = [...PAGES, 'docs/reference/extensions.md'].flatMap((page) =>
    codeBlocks(readPage(page))
      .flatMap((block) => composeFileOf(block) ?? [])
      .map((text) => ({ page, problems: composeProblems(text) })),
  );
  t.not(files.length, 0);
  t.deepEqual(
    files.filter(({ problems }) => problems.length > 0),
    [],
  );
});

test('a cluster runs the commands of each guide, unless the table gives a reason', (t) => {
  const run = [...BEFORE_LANES, ...LANES.flat(), ...MAIN_PATH].map(({ name }) => name);
  t.deepEqual([...run, ...Object.values(NOT_RUN).flat()].sort(), [...GUIDES].sort());
});

test('the first deployment shows the Compose file of the shop', (t) => {
  t.true(readPage('docs/guides/deploy.md').includes(readPage('examples/shop/compose.yaml')));
});

for (const [page, expected] of [
  ['```sh\nshoal deploy \\\n  --prune    # comment\n```', ['deploy --prune']],
  ['```sh\necho a |\n  shoal secret create a -\n```', ['secret create a -']],
  ['```yaml\n- run: shoal deploy\n  - shoal status\n```', ['deploy', 'status']],
  ['```console\n$ shoal status\n  -> run "shoal doctor"\n```', ['status', 'doctor']],
  [
    'Run `shoal node\nls`, `A=1 shoal top` or `a=$(shoal stack ls)`.',
    ['node ls', 'top', 'stack ls'],
  ],
  ['`shoal` and `apt remove shoal -y`', []],
] as const) {
  test(`commandsOf() finds ${expected.length} in ${JSON.stringify(page)}`, (t) => {
    t.deepEqual(commandsOf('shoal', page), [...expected]);
  });
}

for (const [line, error] of [
  ['swarm init', /unknown command/],
  ['--context prod ingress inspect', /unknown command/],
  ['node drain h2 --wiat', /--wiat/],
  ['node delete h2', /delete/],
  ['lanuch', /lanuch/],
] as const) {
  test(`commandError() rejects "${line}"`, (t) => {
    t.regex(commandError(line) ?? '', error);
  });
}

for (const [keys, problem] of [
  ['prots: ["80:80"]', /prots/],
  ['domainname: example.com', /has no effect/],
  ['x-autoscale: {max: many}', /autoscale\.max/],
  ['deploy: {labels: {shoal.drain-delay: soon}}', /drain-delay/],
] as const) {
  test(`composeProblems() reports ${keys}`, (t) => {
    t.regex(composeProblems(`services:\n  web:\n    image: nginx\n    ${keys}\n`).join(), problem);
  });
}
