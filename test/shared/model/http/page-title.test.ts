import test from 'ava';
import { pageTitle } from '../../../../shared/model/http/page-title.ts';

test('pageTitle() returns one short line that cannot control a terminal', (t) => {
  t.is(
    pageTitle('<TITLE lang="en">\n Tom &amp; J&#233;r&#xF4;me &x; </TITLE>'),
    'Tom & Jérôme &x;',
  );
  t.is(pageTitle('<title>a\x1b[2J&#27;b\u202ec&#xd800;&#9999999;</title>'), 'a [2J b c &#9999999;');
  t.is(pageTitle(`<title>${'🐟'.repeat(100)}</title>`), `${'🐟'.repeat(57)}...`);
  t.is(pageTitle('<title>cut of'), undefined);
});
