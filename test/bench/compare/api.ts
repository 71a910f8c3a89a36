import type { Scenario } from './scenario.ts';
import { recordCost, repeat } from './session.ts';

/** Writes and reads that start no task. Each figure is the total divided by the number of calls. */
export const api: Scenario = {
  async round(session, record) {
    const measure = async (
      title: string,
      count: number,
      clients: number,
      call: (index: number) => Promise<unknown>,
    ) => recordCost(record, title, await session.cost(() => repeat(count, clients, call)), count);

    const Data = Buffer.alloc(256, 'x').toString('base64');
    const configs: string[] = [];
    const createConfig = () => {
      const Name = session.newName();
      configs.push(Name);
      return session.call('POST', '/configs/create', { Name, Data });
    };
    await repeat(10, 1, createConfig);
    await measure('create a config, 200 by one client', 200, 1, createConfig);

    const services: string[] = [];
    const createService = async () => services.push(await session.createService(0));
    await measure('create a service, 200 by one client', 200, 1, createService);
    await measure('create a service, 800 by eight clients', 800, 8, createService);

    const read = (path: string) => session.call('GET', path);
    const byName = (index: number) =>
      encodeURIComponent(JSON.stringify({ name: [services[index]] }));
    await measure('list 1,000 services', 20, 1, () => read('/services'));
    await measure('list one of them', 100, 1, (index) =>
      read(`/services?filters=${byName(index)}`),
    );
    await measure('inspect a service', 200, 1, (index) => read(`/services/${services[index]}`));

    const paths = [
      ...services.map((name) => `/services/${name}`),
      ...configs.map((name) => `/configs/${name}`),
    ];
    await repeat(paths.length, 8, (index) => session.call('DELETE', String(paths[index])));
  },
};
