export { VirtualClock, VirtualTime } from './env/virtual-clock.ts'
