/**
 * @module quorate/client
 */

export { connect, type ConnectOptions } from '../server/connect.ts'
export type { Client } from './client.ts'
