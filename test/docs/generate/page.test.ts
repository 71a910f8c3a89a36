import test from 'ava';
import { fromTemplate, plainText, table } from '../../../docs/generate/page.ts';

test('table() escapes pipes and line breaks, and keeps empty cells', (t) => {
  t.is(table(['A', 'B'], [['x|y\nz', '']]), '| A | B |\n|---|---|\n| x\\|y z | |');
});

test('fromTemplate() rejects a placeholder without content', (t) => {
  t.throws(() => fromTemplate('labels.md.in', {}), {
    message: /no content for \{\{networking\}\}/,
  });
});

test('fromTemplate() rejects content without a placeholder', (t) => {
  t.throws(() => fromTemplate('README.md', { extra: '' }), { message: /no placeholder for extra/ });
});

test('plainText() escapes Markdown, except underscores inside a word', (t) => {
  t.is(plainText('* * <a> $DOCKER_HOST shop_ [x]'), '\\* \\* \\<a> \\$DOCKER_HOST shop\\_ \\[x]');
});
