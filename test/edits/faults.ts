// The ways in which the test breaks a version of a service.

import type { Author } from './author.ts';
import { FAULT_VARIABLE, listeningPort, type Service } from './project.ts';

export type Fault = Readonly<{
  /** Completes "a version that ...". */
  title: string;
  appliesTo(service: Service): boolean;
  plant(service: Service, author: Author): void;
  /** Whether the new version cannot start at all, so that the old containers must keep running. */
  keepsContainers?: boolean;
}>;

const isRouted = ({ hostNames }: Service) => hostNames.length > 0;
const isSite = (service: Service) => isRouted(service) || service.ports.some(({ isUdp }) => !isUdp);

/** A release requests a page from a published port only if the target is a usual web port. */
const isVisited = (service: Service) =>
  isRouted(service) || (isSite(service) && listeningPort(service) === 80);

const ofProgram = (title: string, value: string, appliesTo: Fault['appliesTo']): Fault => ({
  title,
  appliesTo,
  plant: ({ environment }) => {
    environment[FAULT_VARIABLE] = value;
  },
});

const ofDownload = (status: number): Fault => ({
  title: `has a layer whose download fails with ${status}`,
  appliesTo: () => true,
  plant: (service, author) => {
    service.image = author.brokenImage(service.image, status);
  },
  keepsContainers: true,
});

export const FAULTS: readonly Fault[] = [
  ofProgram('hangs', 'hang', isVisited),
  ofProgram('returns 500', 'error', isVisited),
  ofProgram('exits', 'exit', isSite),
  {
    title: 'sends its traffic to a closed port',
    appliesTo: isSite,
    plant: (service) => {
      service.targetPort = listeningPort(service) + 1;
    },
  },
  {
    title: 'routes gRPC to an HTTP/1 server',
    appliesTo: isRouted,
    plant: (service) => {
      service.routeProtocol = 'grpc';
    },
  },
  ofDownload(404),
  ofDownload(503),
];
