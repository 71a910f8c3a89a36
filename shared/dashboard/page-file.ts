/** A dashboard file as it is served to browsers. */
export type PageFile = Readonly<{
  type: string;
  text: string;
  headers: Readonly<Record<string, string>>;
}>;
