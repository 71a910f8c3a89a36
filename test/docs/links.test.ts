import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

const withoutCodeBlocks = (markdown: string) => markdown.replace(/^ *(`{3,}).*?^ *\1$/gms, '');

/** Returns the targets of a page's relative links, images and link definitions. */
function relativeLinks(markdown: string): string[] {
  const prose = withoutCodeBlocks(markdown).replace(/(`+).+?\1/g, '');
  return [...prose.matchAll(/\]\(([^)\s]+)|^\[[^\]]+\]: +(\S+)/gm)]
    .map(([, inline, defined]) => inline ?? defined ?? '')
    .filter((target) => !/^[a-z]+:/.test(target));
}

/** Returns the anchors that GitHub generates for a page's headings. */
function anchors(markdown: string): string[] {
  const uses = new Map<string, number>();
  return [...withoutCodeBlocks(markdown).matchAll(/^#+ +(.*)$/gm)].map(([, title = '']) => {
    const slug = title
      .replace(/\]\([^)]*\)/g, '')
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    const earlier = uses.get(slug) ?? 0;
    uses.set(slug, earlier + 1);
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
}

/** Returns the links of the Markdown files among `files` whose file, directory or heading does not exist. */
function brokenLinks(files: readonly string[], read: (file: string) => string): string[] {
  const resolves = (page: string, link: string) => {
    const [path = '', anchor] = decodeURI(link).split('#');
    const target = path === '' ? page : join(dirname(page), path).replace(/\/$/, '');
    if (!files.includes(target)) return files.some((file) => file.startsWith(`${target}/`));
    return anchor === undefined || anchors(read(target)).includes(anchor);
  };
  return files
    .filter((file) => file.endsWith('.md'))
    .flatMap((page) =>
      relativeLinks(read(page))
        .filter((link) => !resolves(page, link))
        .map((link) => `${page}: ${link}`),
    );
}

const trackedFiles = () =>
  execFileSync('git', ['ls-files', '-z'], { cwd: ROOT, encoding: 'utf8' }).split('\0');
const readTracked = (file: string) => readFileSync(join(ROOT, file), 'utf8');

test('every relative link and anchor in the Markdown files resolves', (t) => {
  t.deepEqual(brokenLinks(trackedFiles(), readTracked), []);
});

test('the index links to every page of the manual', (t) => {
  const listed = relativeLinks(readTracked('docs/README.md')).map((link) => join('docs', link));
  const pages = trackedFiles().filter((file) => /^docs\/(?!generate\/|README).*\.md$/.test(file));
  t.deepEqual(
    pages.filter((page) => !listed.includes(page)),
    [],
  );
});

for (const [markdown, isBroken] of [
  ['[a](b.md) [a](../docs/) [a](https://example.com/c.md)', false],
  ['[a](b.md#the-clusters-state-020) [a](b.md#twice-1)', false],
  ['`[a](c.md)`\n```\n[a](c.md)\n```', false],
  ['[`a`](c.md)', true],
  ['![a](c.png)', true],
  ['[a]: c.md', true],
  ['[a](#twice)', true],
  ['[a](b.md#twice-2)', true],
  ['[a](b.md#comment)', true],
] as const) {
  test(`brokenLinks() ${isBroken ? 'reports' : 'accepts'} ${JSON.stringify(markdown)}`, (t) => {
    const other = "# The cluster's `state`, 0.2.0\n## Twice\n## Twice\n```sh\n# comment\n```\n";
    const read = (file: string) => (file === 'docs/a.md' ? markdown : other);
    t.is(brokenLinks(['docs/a.md', 'docs/b.md'], read).length, isBroken ? 1 : 0);
  });
}
