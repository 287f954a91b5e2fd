import { runPortable } from './portable.js'
import { runServer } from './server.js'

async function main(): Promise<void> {
  process.stdout.write(JSON.stringify({ portable: await runPortable(), server: await runServer() }))
}

void main()
