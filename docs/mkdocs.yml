# The settings that both languages of the site share. scripts/docs/stage.py adds the language and the navigation.
# The site works from a file and without internet access, so it uses no web fonts and bundles its scripts.
use_directory_urls: false
theme:
  name: material
  font: false
  features: [navigation.tabs, navigation.footer, content.code.copy, search.highlight]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }
plugins:
  search:
    separator: '[\s\u200b\-.,:;/()\[\]`"=，。、：；（）]+'
    # The stop word filter would hide "at-least-once", and the trimmer would drop all Chinese words.
    pipeline: [stemmer]
  offline: {}
extra:
  generator: false
  polyfills: [assets/iframe-worker.js]
extra_javascript: [assets/mermaid.min.js]
validation: { omitted_files: warn, unrecognized_links: warn, anchors: warn }
markdown_extensions:
  attr_list: {}
  toc:
    permalink: true
    slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }
  pymdownx.superfences:
    custom_fences:
      - { name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format "" }
