/** The certificate library, which needs a polyfill to be loaded first. */
import "reflect-metadata";

export * from "@peculiar/x509";
