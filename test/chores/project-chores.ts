// The chores that concern one project. Both platforms perform each of them.

import type { SeededRandom } from '../sim/random.ts';
import type { Project, Service } from './project.ts';

export const MAX_REPLICAS = 3;

export type Command =
  /** With `yes`, the user confirms the deletion of files. */
  | Readonly<{ kind: 'deploy'; yes?: true }>
  | Readonly<{ kind: 'restart'; services: readonly string[] }>
  | Readonly<{ kind: 'scale'; service: string; replicas: number }>;

export type ProjectChore = Readonly<{
  text: string;
  command: Command;
  /** The project after the chore. */
  project: Project;
}>;

type Kind = Readonly<{
  weight: number;
  appliesTo: (service: Service) => boolean;
  draw: (random: SeededRandom, project: Project, service: Service) => ProjectChore;
}>;

const DEPLOY: Command = { kind: 'deploy' };

export const PROJECT_CHORES: Readonly<Record<string, Kind>> = {
  unchanged: {
    weight: 1,
    appliesTo: () => true,
    draw: (_, project) => ({ text: 'deploy the unchanged files', command: DEPLOY, project }),
  },
  variable: {
    weight: 4,
    appliesTo: () => true,
    draw: (_, project, service) => ({
      text: `deploy a changed variable of ${project.isExample ? '.env' : service.name}`,
      command: DEPLOY,
      project: replace(project, { ...service, revision: service.revision + 1 }),
    }),
  },
  image: {
    weight: 2,
    appliesTo: ({ image }) => image !== undefined,
    draw(_, project, service) {
      const { of, tag: current } = service.image as NonNullable<Service['image']>;
      const tag = of.tags[current === of.tags[0] ? 1 : 0];
      return {
        text: `deploy ${service.name} with the image ${of.repository}:${tag}`,
        command: DEPLOY,
        project: replace(project, { ...service, image: { of, tag } }),
      };
    },
  },
  replicas: {
    weight: 1,
    appliesTo: ({ image, isScalable }) => image !== undefined && isScalable,
    draw(random, project, service) {
      const replicas = otherCount(random, service);
      return {
        text: `deploy ${service.name} with "replicas: ${replicas}"`,
        command: DEPLOY,
        project: replace(project, { ...service, replicas, declaresReplicas: true }),
      };
    },
  },
  scale: {
    weight: 4,
    appliesTo: ({ isScalable }) => isScalable,
    draw(random, project, service) {
      const replicas = otherCount(random, service);
      return {
        text: `scale ${service.name}=${replicas}`,
        command: { kind: 'scale', service: service.name, replicas },
        project: replace(project, { ...service, replicas }),
      };
    },
  },
};

export function drawProjectChore(random: SeededRandom, project: Project): ProjectChore {
  const kinds = Object.values(PROJECT_CHORES)
    .filter(({ appliesTo }) => project.services.some(appliesTo))
    .flatMap((kind) => Array.from({ length: kind.weight }, () => kind));
  const { appliesTo, draw } = random.pick(kinds);
  return draw(random, project, random.pick(project.services.filter(appliesTo)));
}

function replace(project: Project, service: Service): Project {
  const services = project.services.map((one) => (one.name === service.name ? service : one));
  return { ...project, services };
}

function otherCount(random: SeededRandom, { replicas }: Service): number {
  const counts = Array.from({ length: MAX_REPLICAS }, (_, index) => index + 1);
  return random.pick(counts.filter((count) => count !== replicas));
}
