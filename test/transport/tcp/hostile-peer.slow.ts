import { test } from 'vitest'
import { fuzzDialer, fuzzListener } from './frame-fuzzer.ts'

test('the listener survives arbitrary frames', () => fuzzListener(10_000), 300_000)

test('the dialer survives arbitrary frames', () => fuzzDialer(3000), 300_000)
