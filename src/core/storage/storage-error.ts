/** The errors that keep a node from starting. Their messages are for the operator. */

/** The data directory cannot be used. Nothing in it was changed. */
export class StorageError extends Error {
  override readonly name: string = "StorageError";
}

/**
 * Data that may have been acknowledged is missing or damaged. The node can recover from the other
 * members: see src/core/driver/repair.ts.
 */
export class DamageError extends StorageError {
  override readonly name = "DamageError";
}
