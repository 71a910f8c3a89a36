/** The raw field values of the new-service form. */
export type ServiceForm = Readonly<{
  name: string;
  image: string;
  replicas: string;
  /** Run one task on every node, and ignore `replicas`. */
  isGlobal: boolean;
  ports: string;
  environment: string;
  command: string;
  network: string;
  memory: string;
  cpus: string;
  constraints: string;
}>;

export const EMPTY_FORM: ServiceForm = {
  name: '',
  image: '',
  replicas: '1',
  isGlobal: false,
  ports: '',
  environment: '',
  command: '',
  network: '',
  memory: '',
  cpus: '',
  constraints: '',
};

const parts = (text: string, by: RegExp) =>
  text
    .split(by)
    .map((part) => part.trim())
    .filter((part) => part !== '');

const nonEmpty = (value: string) => (value.trim() === '' ? undefined : value.trim());

/**
 * Converts the form to a Compose file, so that the Compose loader also validates the form's input. `$` is escaped to
 * prevent variable interpolation.
 */
export function fileOfForm(form: ServiceForm): object {
  const plain = (text: string) => text.replaceAll('$', '$$$$');
  const constraints = parts(form.constraints, /[\n,]/);
  return {
    services: {
      [form.name.trim()]: {
        image: nonEmpty(form.image),
        command: nonEmpty(plain(form.command)),
        ports: parts(form.ports, /[\s,]+/),
        environment: parts(form.environment, /\n/).map(plain),
        ...(form.network !== '' && { networks: [form.network] }),
        deploy: {
          ...(form.isGlobal ? { mode: 'global' } : { replicas: nonEmpty(form.replicas) }),
          resources: { limits: { memory: nonEmpty(form.memory), cpus: nonEmpty(form.cpus) } },
          ...(constraints.length > 0 && { placement: { constraints } }),
        },
      },
    },
  };
}
