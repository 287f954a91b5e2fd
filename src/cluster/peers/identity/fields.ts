/** The properties of a JSON object from the network, before they are validated. */
export type Fields = Readonly<Record<string, unknown>>
