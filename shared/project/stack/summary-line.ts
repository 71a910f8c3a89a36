/** A line of a deployment's summary of its storage. `volume` is set if the line says what that volume starts with. */
export type SummaryLine = Readonly<{ text: string; volume?: string | undefined }>;
