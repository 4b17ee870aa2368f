/**
 * Set in a nested command's environment, it makes the command run as its task's user, by default
 * root, whatever the image's `USER` says. That is the user for which the caller was authorized.
 */
export const IGNORE_IMAGE_USER = "RIMROCK_IGNORE_IMAGE_USER";
