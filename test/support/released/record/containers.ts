// Usage: containers.ts DIRECTORY
// Writes each container record of this host's containerd to DIRECTORY, as a protobuf message.
import { mkdirSync, writeFileSync } from 'node:fs';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import {
  ContainerRecord,
  ContainersService,
} from '../../../../shared/gen/containerd/containers.ts';

const { path, requestSerialize, responseDeserialize } = ContainersService.listStream;
const client = new Client('unix:///run/shoal/containerd.sock', credentials.createInsecure());
const metadata = new Metadata();
metadata.set('containerd-namespace', 'shoal');
const request = { filters: [] };
const stream = client.makeServerStreamRequest(
  path,
  requestSerialize,
  responseDeserialize,
  request,
  metadata,
);
const [, , directory = ''] = process.argv;
mkdirSync(directory);
for await (const { container } of stream)
  writeFileSync(`${directory}/${container.id}`, ContainerRecord.encode(container).finish());
client.close();
