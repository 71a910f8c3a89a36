/** A line of a deployment's summary of its storage. */
export type SummaryLine = Readonly<{
  text: string;
  /** Set if the line says what that volume starts with. */
  volume?: string | undefined;
  /** Whether the running services already use the storage in this way. */
  isDeployed?: boolean;
}>;
