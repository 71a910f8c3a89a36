/** The message of the same name, declared here because the dashboard cannot import generated code. */
type ClosedPorts = Readonly<{ ports: readonly number[]; listensElsewhere: boolean }>;
type ClosedPortsJson = Readonly<{ Ports: readonly number[]; ListensElsewhere: boolean }>;

/** The fields of a task's status that list closed ports. They are not in Docker's API. */
export type ClosedPortFields = Readonly<{
  /** The ports of HTTP routes that the task does not listen on. */
  ClosedPorts?: ClosedPortsJson;
  /** The targets of the published TCP ports, if the task has no route and listens on none of them. */
  ClosedTargets?: ClosedPortsJson;
}>;

export function closedPortFields(
  status:
    | Readonly<Partial<Record<'closedPorts' | 'closedTargets', ClosedPorts | undefined>>>
    | undefined,
): ClosedPortFields {
  const { closedPorts, closedTargets } = status ?? {};
  const json = (closed: ClosedPorts) => ({
    Ports: closed.ports,
    ListensElsewhere: closed.listensElsewhere,
  });
  return {
    ...(closedPorts && { ClosedPorts: json(closedPorts) }),
    ...(closedTargets && { ClosedTargets: json(closedTargets) }),
  };
}
