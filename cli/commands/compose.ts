import { composeAutoscale } from '../autoscale/autoscale.ts';
import { serviceBuilder } from '../build/io/service-builder.ts';
import { oneArgument } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { printOutput } from '../output/io/output.ts';
import { composeBuild } from '../stack/build/images.ts';

const autoscale = command({
  name: 'autoscale',
  about:
    'Print an override file that converts the x-autoscale, x-http, x-canary and x-availability-group keys of a Compose file to labels',
  takes: 'FILE',
  examples: [
    'shoal compose autoscale compose.yaml > labels.yaml',
    'docker stack deploy -c compose.yaml -c labels.yaml shop',
  ],
  async run({ flags, rest }) {
    printOutput(flags, await composeAutoscale(oneArgument(rest, 'a file')));
  },
});

const build = command({
  name: 'build',
  about: 'Build the images of a Compose file, and print an override file that refers to them',
  takes: 'FILE',
  flags: {
    'project-name': {
      value: 'NAME',
      about: 'Prefix for image names (default: the project name or the directory name)',
    },
  },
  examples: [
    'shoal compose build compose.yaml > images.yaml',
    'docker stack deploy -c compose.yaml -c images.yaml shop',
  ],
  async run({ engine, flags, rest }) {
    printOutput(
      flags,
      await composeBuild(
        serviceBuilder(engine),
        oneArgument(rest, 'a file'),
        flags['project-name'],
      ),
    );
  },
});

export const compose: Group = {
  name: 'compose',
  about: 'Prepare Compose files for "docker stack deploy"',
  commands: [autoscale, build],
};
