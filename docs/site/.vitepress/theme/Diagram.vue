<!-- Draws a Mermaid diagram in the browser, in the colors of the current theme. -->
<script setup lang="ts">
import { useData } from "vitepress";
import { onMounted, ref, useId, watch } from "vue";

const props = defineProps<{ source: string }>();
const { isDark } = useData();
const id = useId();
const svg = ref("");

async function draw(): Promise<void> {
  const { default: mermaid } = await import("mermaid");
  const theme = isDark.value ? "dark" : "default";
  mermaid.initialize({ startOnLoad: false, theme });
  svg.value = (await mermaid.render(`${id}-${theme}`, props.source)).svg;
}

onMounted(draw);
watch(isDark, draw);
</script>

<template>
  <div class="diagram" v-html="svg" />
</template>

<style>
/* Mermaid measures its labels outside the page's text, whose lines are higher. */
.vp-doc .diagram p {
  line-height: inherit;
}
</style>
