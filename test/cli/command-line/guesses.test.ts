import test from 'ava';
import { readCommandLine } from '../../../cli/command-line/io/command-line.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';

for (const [line, advice] of [
  ['up -d --build', 'unknown command "up": use "shoal deploy"'],
  ['down -v', 'use "shoal stack rm STACK", which keeps the volumes'],
  ['images', 'use "shoal image ls"'],
  ['build -t web .', 'use "shoal image build PATH"'],
  ['container ls -a', 'or "shoal ps" for one host'],
  ['containers', 'or "shoal ps" for one host'],
  ['container exec web sh', 'use "shoal exec"'],
  ['compose up -d', 'unknown command "compose up": use "shoal deploy"'],
  ['compose exec web sh', 'use "shoal exec"'],
  ['compose ps', 'use "shoal status"'],
  ['docker compose down', 'use "shoal stack rm STACK", which keeps the volumes'],
  ['docker service ls', 'use "shoal service ls"'],
  ['node update --availability drain h1', '"shoal node activate NODE" or "shoal node pause NODE"'],
  ['node update --label-add a=b h1', 'use "shoal node label NODE KEY=VALUE"'],
  ['service update --force web', 'use "shoal service restart --recreate SERVICE"'],
  ['service update --env-add A=b web', 'change the Compose file, and run "shoal deploy"'],
  ['srvice ls', 'unknown command "srvice ls": did you mean "shoal service ls"?'],
  ['service creat', 'unknown command "service creat": did you mean "shoal service create"?'],
  ['stack sl', 'did you mean "shoal stack ls"?'],
  ['stauts', 'did you mean "shoal status"?'],
  ['swram init', 'use "shoal cluster"'],
  ['swarm init', 'use "shoal cluster create"'],
  ['node remove h2', 'did you mean "shoal node rm"?'],
  ['nodes', 'did you mean "shoal node ls"?'],
  ['list nodes', 'did you mean "shoal node ls"?'],
  ['volume delete data', 'did you mean "shoal volume rm"?'],
  ['user create ann', 'did you mean "shoal user add"?'],
  ['drain h1', 'did you mean "shoal node drain"?'],
  ['alert add slack', 'did you mean "shoal alert sink add"?'],
  ['backup create monday', 'see "shoal backup create --help"'],
  ['zebra', 'unknown command "zebra": see "shoal help --all"'],
  ['node zebra', 'unknown command "node zebra": see "shoal node --help"'],
] as const) {
  test(`"${line}" gets the right command`, (t) => {
    const { message } = t.throws(() => readCommandLine(line.split(' '), COMMANDS));
    t.is(message.slice(-advice.length), advice);
  });
}
