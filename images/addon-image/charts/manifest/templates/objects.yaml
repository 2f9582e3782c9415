{{- /* The manifest is not a template itself, because it can contain braces. */}}
{{- range $path, $_ := .Files.Glob "objects/*" }}
{{ $.Files.Get $path }}
{{- end }}
