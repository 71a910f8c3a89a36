import { readDeployed } from '../../../shared/project/edit/deployed.ts';
import { sourceWith } from '../../../shared/project/edit/source.ts';
import { removeStack } from '../../../shared/project/steps/apply.ts';
import { changeValues } from '../../../shared/project/values/stored.ts';
import { hashOf } from '../../../web/route.ts';
import { GUESSED_FORMS, SUPPORTED_FORMS } from '../../support/encodings.ts';
import { editStack, editWithoutUndo, FAST, replacing } from '../../support/stack-edit.ts';
import { type Job, opened, row } from './job.ts';

const FILE = `services:
  app:
    image: app:1
    env_file: .env
    environment:
      GREETING: \${GREETING:?}
    volumes: [./data:/data]
    ${FAST}
`;

export const EDITOR_JOBS: readonly Job[] = [
  {
    title: 'change a variable',
    async run({ t, host, engine, openOverview }) {
      const EnvFiles = { '.env': 'GREETING=hello\nMODE=fast\n' };
      await editStack(engine, 'blog', () => ({ ...sourceWith(FILE), EnvFiles }));
      const page = await openOverview();
      await row(page, 'services', 'blog_app').click();
      await opened(page, 'Service blog_app').getByRole('button', { name: 'Edit…' }).click();
      const editor = opened(page, 'Edit blog');
      await editor.getByLabel('GREETING').click();
      t.is(await editor.getByLabel('Compose file').inputValue(), FILE);
      await page.keyboard.press('End');
      await page.keyboard.type(' $you');
      await editor.getByLabel('Plan').getByText('Update blog_app: variable GREETING').waitFor();
      await editor.getByLabel('MODE').selectText();
      await page.evaluate(`{
        const clipboardData = new DataTransfer();
        clipboardData.setData('text', 'two\\r\\nlines');
        document.activeElement.dispatchEvent(new ClipboardEvent('paste', { clipboardData }));
      }`);
      await editor.getByLabel('Plan').getByText('variables GREETING, MODE').waitFor();
      t.notRegex(await editor.getByLabel('Difference').innerText(), /hello|lines/);
      await editor.getByRole('button', { name: 'Apply' }).click();
      await opened(page, 'Stack blog').getByText('release 2 (deployed)').waitFor();
      const { env } = host.store.byName('service', 'blog_app')?.spec?.task?.container ?? {};
      t.deepEqual(env, ['GREETING=hello $you', 'MODE=two\nlines']);
      await removeStack(engine, 'blog');
    },
  },
  {
    title: 'deploy a pasted file',
    async run({ t, host, engine, openOverview }) {
      const page = await openOverview();
      await page.getByRole('button', { name: 'Deploy a stack' }).click();
      const editor = opened(page, 'Deploy a stack');
      await changeValues(engine, 'wiki', { Variables: { TAG: '1' } });
      await editor.getByLabel('Stack name').fill('wiki');
      await editor.getByLabel('Compose file').fill(FILE.replace('app:1', 'app:$TAG'));
      await editor.getByPlaceholder('stored in the cluster').waitFor();
      await editor.getByLabel('Compose file').fill(FILE);
      await editor.getByText('compose.yaml:6: variable GREETING is not set').waitFor();
      await editor.getByRole('button', { name: 'Add .env' }).click();
      await editor.getByRole('textbox', { name: '.env' }).fill('GREETING=hello\n');
      await editor.getByText('bind ./data: a volume, which starts empty').waitFor();
      await editor.getByRole('button', { name: 'Deploy' }).click();
      await opened(page, 'Stack wiki').getByText('release 1 (deployed)').waitFor();
      const { env, mounts } = host.store.byName('service', 'wiki_app')?.spec?.task?.container ?? {};
      t.deepEqual([env, mounts?.length], [['GREETING=hello', 'TAG=1'], 1]);
      t.deepEqual((await readDeployed(engine, 'wiki')).stored?.Files, { 'compose.yaml': FILE });
      await changeValues(engine, 'wiki', { Unset: ['TAG'] });
      await removeStack(engine, 'wiki');
    },
  },
  {
    title: 'open a Compose file from Windows',
    async run({ t, openOverview }) {
      const page = await openOverview();
      await page.getByRole('button', { name: 'Deploy a stack' }).click();
      const editor = opened(page, 'Deploy a stack');
      await editor.getByLabel('Stack name').fill('docs');
      const input = editor.locator('input[type=file]');
      const open = (buffer: Buffer) =>
        input.setInputFiles({ name: 'a.yaml', mimeType: 'text/plain', buffer });
      await open(GUESSED_FORMS['UTF-16LE without a mark'](FILE));
      await editor.getByText('a.yaml: the file is not UTF-8 text').waitFor();
      await open(SUPPORTED_FORMS['UTF-16BE with a mark'](FILE));
      await editor.getByText('compose.yaml:4: .env does not exist').waitFor();
      t.is(await editor.getByLabel('Compose file').inputValue(), FILE);
    },
  },
  {
    title: 'see what the removal of a stack deletes and keeps',
    async run({ t, host, engine, openOverview }) {
      const file = `services: {db: {image: "db:1", environment: {KEY: $KEY}, volumes: [data:/data], ${FAST}}}\nvolumes: {data: {}}`;
      await editStack(engine, 'notes', () => ({ ...sourceWith(file), Variables: { KEY: 'k' } }));
      const page = await openOverview();
      await page.getByRole('link', { name: 'Stacks' }).click();
      await row(page, 'stacks', 'notes').click();
      await page.getByRole('button', { name: 'Remove…' }).click();
      const question = opened(page, 'Remove notes');
      t.regex(
        await question.getByLabel('effects').innerText(),
        /\(1 release\) is deleted, with .* compose.yaml and the variables KEY .* are kept.*notes_data/s,
      );
      await question.getByRole('button', { name: 'Remove' }).click();
      await question.waitFor({ state: 'detached' });
      t.is(host.store.byName('service', 'notes_db'), undefined);
    },
  },
  {
    title: 'keep the last good release after a service has rolled back, and see that Git pauses',
    async run({ t, engine, openOverview }) {
      const deploy = FAST.replace('{monitor', '{failure_action: rollback, monitor');
      const file = `services: {app: {image: "app:1", ${deploy}}}`;
      await editStack(engine, 'forum', () => sourceWith(file));
      await editWithoutUndo(engine, 'forum', replacing('app:1', 'missing'));
      await engine.post('/stacks/forum/git', { URL: 'https://example.com/f.git', Branch: 'main' });
      const page = await openOverview();
      await page.goto(
        `${page.url().split('#')[0]}${hashOf({ page: 'stacks', kind: 'edit-stack', id: 'forum' })}`,
      );
      const editor = opened(page, 'Edit forum');
      await editor.getByText('These are the files of release 1').waitFor();
      await editor.getByText('A manual change pauses deployments from Git').waitFor();
      t.is(await editor.getByLabel('Compose file').inputValue(), file);
      await page.keyboard.press('Escape');
      await row(page, 'stacks', 'forum').click();
      await opened(page, 'Stack forum')
        .getByText('release 2 (failed, back at release 1)')
        .waitFor();
      await page.getByRole('button', { name: 'Roll back…' }).click();
      const preview = opened(page, 'Roll back forum to release 1');
      await preview.getByText('A manual change pauses deployments from Git').waitFor();
      await preview.getByRole('button', { name: 'Roll back' }).click();
      await opened(page, 'Stack forum').getByText('release 3 (deployed)').waitFor();
      await removeStack(engine, 'forum');
    },
  },
];
